/** The RPC handlers for access control (SPEC §21). Proof: `test/e2e/Access.test.ts`. */
import * as Effect from "effect/Effect"
import { AccessApi } from "../../domain/api/AccessApi.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import * as Requests from "./Requests.ts"

export const layer = AccessApi.toLayer(
  Effect.gen(function* () {
    const admin = yield* AccessAdmin
    const { serve } = yield* Requests.make
    return AccessApi.of({
      AccessList: () =>
        Effect.sync(() => {
          const fingerprint = admin.fingerprint()
          const fingerprintField = fingerprint === undefined ? {} : { fingerprint }
          return [...admin.current().values()]
            .toSorted((a, b) => (a.name < b.name ? -1 : 1))
            .map((grant) => ({ ...grant, accessFile: admin.fileOf(grant), ...fingerprintField }))
        }),
      AccessAdd: (grant, request) => serve(request, admin.add(grant)),
      AccessRenewKey: ({ keyId }, request) =>
        Effect.map(serve(request, admin.renewKey(keyId)), (fingerprint) => ({ fingerprint })),
      AccessSeen: (use, request) => serve(request, admin.record(use)),
      AccessUsers: ({ keyId }) => Effect.sync(() => admin.usersOf(keyId)),
      AccessRemove: ({ name }, request) => serve(request, admin.remove(name)),
      AccessOpen: (_, request) => serve(request, admin.open)
    })
  })
)
