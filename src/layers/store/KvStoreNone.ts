/**
 * Stubs for the key-value, watch and lease services (SPEC §9). A cluster uses these stubs if it runs a
 * program's own state machine.
 *
 * The stubs refuse every call. The program's machine cannot apply a key-value request, so proposing such a
 * request would halt every node.
 * Proof: `test/e2e/EmbeddedCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import { KvStore } from "../../services/store/KvStore.ts"
import { Leases } from "../../services/store/Leases.ts"
import { Watch } from "../../services/store/Watch.ts"

/**
 * Rejects a call with an `AccessDenied` defect, which `PermissionGuard.refusalFails` turns into a normal
 * failure.
 */
const refusal = Effect.die(new AccessDenied({ reason: "noStore" }))

const store = Layer.succeed(KvStore, {
  put: () => refusal,
  delete: () => refusal,
  get: () => refusal,
  range: () => refusal,
  txn: () => refusal,
  txnExpiring: () => refusal,
  raiseRevision: () => refusal,
  openSession: () => refusal,
  closeSession: () => refusal
})

const watch = Layer.succeed(Watch, {
  changes: () => Stream.fromEffect(refusal),
  keep: () => refusal
})

const leases = Layer.succeed(Leases, {
  grant: () => refusal,
  keepAlive: () => refusal,
  revoke: () => refusal,
  list: refusal
})

export const layer: Layer.Layer<KvStore | Leases | Watch> = Layer.mergeAll(store, watch, leases)
