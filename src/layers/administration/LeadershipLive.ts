/**
 * Tells who leads, off the engine and the applied members.
 *
 * Proof: `test/layers/node/MemberMemory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import { type Leader, Leadership } from "../../services/administration/Leadership.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"

const isSame = (one: Leader, other: Leader): boolean =>
  one.term === other.term && one.nodeName === other.nodeName && one.isHere === other.isHere

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const current = (): Leader => {
    const { leader, term } = engine.status()
    const nodeName = leader && applied.members.byId.get(leader)?.nodeName
    return { term, nodeName, isHere: engine.intake()._tag === "Open" }
  }
  /** One signal at most waits: what counts is read when it is taken. */
  const news = Effect.gen(function* () {
    const signals = yield* Queue.sliding<void>(1)
    const told = () => void Queue.offerUnsafe(signals, undefined)
    const leave = engine.watchLeadership(told)
    yield* Effect.addFinalizer(() => Effect.sync(leave))
    // An engine that has stopped leads no more.
    yield* Effect.forkScoped(Effect.onExit(engine.stopped, () => Effect.sync(told)))
    told()
    return Stream.map(Stream.fromQueue(signals), current)
  })
  return Leadership.of({
    current,
    changes: Stream.changesWith(Stream.unwrap(news), isSame)
  })
})

export const layer: Layer.Layer<Leadership, never, AppliedState | RaftEngine> = Layer.effect(
  Leadership,
  make
)
