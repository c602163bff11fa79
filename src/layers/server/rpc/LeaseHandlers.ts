/**
 * The RPC handlers for leases. The id of a new lease identifies its client (SPEC §21, §23).
 *
 * Proof: `test/e2e/Leases.test.ts`, `test/security/OneClient.test.ts`,
 * `test/domain/membership/access/AccessPolicy.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as OwnedLease from "../../../domain/membership/access/OwnedLease.ts"
import { LeaseApi } from "../../../domain/server/api/LeaseApi.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { Leases } from "../../../services/store/Leases.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as Requests from "./Requests.ts"

export const layer = LeaseApi.toLayer(
  Effect.gen(function* () {
    const { grant, keepAlive, list, revoke } = yield* Leases
    const { serve } = yield* Requests.make
    return LeaseApi.of({
      LeaseGrant: ({ leaseId: requestedId, ttlMillis }, request) =>
        Effect.gen(function* () {
          // Map the lease id to one that belongs to the calling client. In a forwarded request, the id is
          // already mapped.
          const isFromMember = (yield* ConnectionKind) === "member"
          const leaseId = isFromMember
            ? requestedId
            : OwnedLease.of(yield* RequestCaller, requestedId)
          return yield* serve(request, grant({ leaseId, ttlMillis }))
        }),
      LeaseKeepAlive: ({ leaseId }, request) => serve(request, keepAlive(leaseId)),
      LeaseRevoke: ({ leaseId }, request) => serve(request, revoke(leaseId)),
      LeaseList: (_, request) => serve(request, list)
    })
  })
)
