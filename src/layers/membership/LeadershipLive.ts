/**
 * Reports the current leader, based on the engine's status and on the members in the applied state.
 *
 * Proof: `test/layers/node/MemberMemory.test.ts`, `test/layers/node/ClosedLayers.test.ts`.
 */
import type * as Cause from "effect/Cause"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import { type Leader, Leadership } from "../../services/membership/Leadership.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"

const isSame = (one: Leader, other: Leader): boolean =>
  one.term === other.term && one.nodeName === other.nodeName && one.isHere === other.isHere

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const closed = yield* Effect.acquireRelease(Deferred.make<void>(), (closed) =>
    Deferred.succeed(closed, undefined)
  )
  const current = (): Leader => {
    const { leader, term } = engine.status()
    const nodeName = leader && applied.members.byId.get(leader)?.nodeName
    return { term, nodeName, isHere: engine.intake()._tag === "Open" }
  }
  /**
   * Returns a stream that emits the current leader after each change. One queued signal is enough for any
   * number of changes, because the stream always reads the latest leader.
   */
  const subscribe = Effect.gen(function* () {
    const signals = yield* Queue.sliding<void, Cause.Done>(1)
    const signal = () => void Queue.offerUnsafe(signals, undefined)
    const unsubscribe = engine.watchLeadership(signal)
    yield* Effect.addFinalizer(() => Effect.sync(unsubscribe))
    // Also signal when the engine stops, because this node is then no longer the leader.
    yield* Effect.forkScoped(Effect.onExit(engine.stopped, () => Effect.sync(signal)))
    yield* Effect.forkScoped(Effect.andThen(Deferred.await(closed), Queue.end(signals)))
    signal()
    // This layer closes before the engine, which may still lead then.
    const last = Stream.sync((): Leader => ({ ...current(), nodeName: undefined, isHere: false }))
    return Stream.concat(Stream.map(Stream.fromQueue(signals), current), last)
  })
  return Leadership.of({
    current,
    changes: Stream.changesWith(Stream.unwrap(subscribe), isSame)
  })
})

export const layer: Layer.Layer<Leadership, never, AppliedState | RaftEngine> = Layer.effect(
  Leadership,
  make
)
