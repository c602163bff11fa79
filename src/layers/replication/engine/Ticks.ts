/**
 * The engine's timer, which puts a `Tick` into the inbox at a fixed interval. A tick is dropped if the inbox
 * is full. A late tick shows that the thread was blocked.
 *
 * On a test clock, the timer pauses while the leader is the only member. Such a leader needs no ticks, and
 * simulating a day of ticks is slow. On the system clock, the timer never pauses, so that it can always
 * detect a blocked thread.
 * Proof: `test/layers/node/IdleNode.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Queue from "effect/Queue"
import { EventLoopStalls, StallReports } from "../../../domain/base/telemetry/EventLoopStalls.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import type { Input } from "./Input.ts"

export interface Ticks {
  readonly held: EventLoopStalls
  readonly run: Effect.Effect<never>
  /** Call this whenever `isNeeded` may have become true. */
  readonly wake: () => void
}

/** The nodes of a process run on one thread, so only one of them reports a stall. */
const processReports = new StallReports()

export const make = Effect.fnUntraced(function* (
  inbox: Queue.Queue<Input>,
  isNeeded: () => boolean,
  onTick: (nowMillis: number) => void
): Effect.fn.Return<Ticks, never, NodeConfig | Telemetry> {
  const clock = yield* Clock.Clock
  const { tickMillis } = yield* NodeConfig
  const { report } = yield* Telemetry
  const nowMillis = () => MonotonicClock.nowMillisUnsafe(clock)
  const canRest = !RunningClock.isSystem(clock)
  const reports = canRest ? undefined : processReports
  const held = new EventLoopStalls({ intervalMillis: tickMillis, reports, startedAt: nowMillis() })
  let rest: Latch.Latch | undefined

  const tick = Effect.suspend(() => {
    const atMillis = nowMillis()
    const delay = held.fired(atMillis)
    if (delay !== undefined) report({ _tag: "ThreadHeld", ...delay })
    onTick(atMillis)
    Queue.offerUnsafe(inbox, { _tag: "Tick" })
    if (!canRest || isNeeded()) return Effect.void
    held.stopped()
    rest = Latch.makeUnsafe(false)
    return rest.await
  })
  const wake = () => {
    const latch = rest
    if (latch === undefined || !isNeeded()) return
    rest = undefined
    latch.openUnsafe()
  }
  return { held, wake, run: Effect.forever(Effect.andThen(Effect.sleep(tickMillis), tick)) }
})
