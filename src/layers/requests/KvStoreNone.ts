/**
 * In the place of the key-value store, and of what is built on it, where a cluster runs the state machine of
 * a program: refuses whatever is asked of it (SPEC §9).
 *
 * What must never happen: a request in the bytes of one machine proposed to another, which would halt every
 * node. Proof: `test/e2e/EmbeddedCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import { Leases } from "../../services/requests/Leases.ts"
import { Watch } from "../../services/requests/Watch.ts"

/** Whoever judges requests makes a refusal of it. */
const refused = Effect.die(new AccessDenied({ reason: "noStore" }))

const store = Layer.succeed(KvStore, {
  put: () => refused,
  delete: () => refused,
  get: () => refused,
  range: () => refused,
  txn: () => refused,
  openSession: () => refused,
  closeSession: () => refused
})

const watch = Layer.succeed(Watch, {
  changes: () => Stream.fromEffect(refused),
  keep: () => refused
})

const leases = Layer.succeed(Leases, {
  grant: () => refused,
  keepAlive: () => refused,
  revoke: () => refused,
  list: refused
})

export const layer: Layer.Layer<KvStore | Leases | Watch> = Layer.mergeAll(store, watch, leases)
