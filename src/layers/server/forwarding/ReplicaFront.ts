/**
 * Provides `Replica` to an embedding program on any member. Proposals are forwarded to the leader, and
 * temporary rejections are retried (SPEC §9, §13).
 *
 * This node serves reads itself. They are linearizable even on a follower, which first catches up to the
 * leader's commit index.
 * Proof: `test/layers/store/Replica.test.ts`, `test/layers/node/MemberMemory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Limits from "../../../domain/Limits.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { Replica } from "../../../services/store/Replica.ts"
import * as Forwarding from "./Forwarding.ts"
import * as InterruptedWrites from "./InterruptedWrites.ts"
import * as OtherCopies from "./OtherCopies.ts"
import * as RetryPolicies from "./RetryPolicies.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const replica = yield* Replica
  const { leader } = yield* Routes.make
  const unlessRemoved = yield* Forwarding.makeUnlessRemoved
  const { duringCutover } = yield* RetryPolicies.make
  const askOthers = yield* OtherCopies.make
  const { track } = yield* InterruptedWrites.InterruptedWrites
  return Replica.of({
    propose: (request) => track(leader("ReplicaPropose", { request }, replica.propose(request))),
    proposeOnce: (request, write) =>
      track(
        leader("ReplicaProposeOnce", { request, ...write }, replica.proposeOnce(request, write))
      ),
    openSession: (sessionId) =>
      leader("ReplicaOpenSession", { sessionId }, replica.openSession(sessionId)),
    closeSession: (sessionId) =>
      leader("ReplicaCloseSession", { sessionId }, replica.closeSession(sessionId)),
    read: (query, options) => {
      const read = duringCutover(unlessRemoved(replica.read(query, options)))
      return Effect.catchTag(read, "ValueCorrupted", (damage) => {
        const stale = options?.stale === true
        // An oversized message would close the connection that other requests share.
        if (query.length > Limits.requestBytesMax) return Effect.fail(damage)
        return askOthers(damage, (member) => member.ReplicaRead({ query, stale }), { stale })
      })
    },
    caughtUp: duringCutover(unlessRemoved(replica.caughtUp)),
    stopped: replica.stopped
  })
})

type Needs = OtherCopies.Needs | QuiescenceBarrier | Replica

/** Adds forwarding and retries to the node's own `Replica`. The caller supplies the `MemberConnection`. */
export const layerOver: Layer.Layer<Replica, never, Needs> = Layer.provide(
  Layer.effect(Replica, make),
  InterruptedWrites.layer
)
