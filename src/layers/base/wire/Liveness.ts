/**
 * Tracks whether the node at the other end of a connection is responsive. After the node has answered one
 * probe, any recently received bytes show that it is still responsive. If no bytes have arrived recently, the
 * node is probed again.
 *
 * An open connection is not enough, because the kernel accepts connections and bytes even for a suspended
 * process. Proof: `test/layers/client/Endpoints.test.ts`, `Liveness.test.ts`.
 */
import type * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import type * as Socket from "effect/socket/Socket"
import * as Detached from "../runtime/Detached.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as RunningClock from "../runtime/RunningClock.ts"

/** How long the node counts as responsive after bytes have arrived from it. */
const freshMillis = 1_000
/** How often a caller that waits for a probe checks whether other bytes have arrived. */
const checkMillis = 100

/** The mutable state that tracks whether the node on one connection is responsive. */
export class RpcPulse {
  /** Since when a call has waited without any bytes arriving, on the `RunningClock`. */
  private quietSince: number | undefined
  private lastReadAt = Number.NEGATIVE_INFINITY
  private hasAnswered = false
  private readonly nowMillis: () => number
  private readonly oneAtATime = Semaphore.makeUnsafe(1)

  constructor(clock: Clock.Clock) {
    this.nowMillis = () => MonotonicClock.nowMillisUnsafe(clock)
  }

  get isFresh(): boolean {
    return this.hasAnswered && this.nowMillis() - this.lastReadAt < freshMillis
  }

  /** Returns a reader that notes whenever bytes arrive. */
  heardOn(reader: Socket.Socket["reader"]): Socket.Socket["reader"] {
    const recordRead = Effect.sync(() => {
      this.quietSince = undefined
      this.lastReadAt = this.nowMillis()
    })
    return Effect.map(reader, ({ pull, upgrade }) => ({
      upgrade,
      pull: Effect.tap(pull, () => recordRead)
    }))
  }

  /**
   * Waits until calls have waited for `millis` without any bytes arriving. The time runs from the earliest
   * call, so that later calls do not keep a client at a frozen node for longer.
   */
  silentFor(millis: number): Effect.Effect<void> {
    const wait: Effect.Effect<void> = Effect.flatMap(RunningClock.nowMillis, (now) => {
      this.quietSince ??= now
      const remainingMillis = this.quietSince + millis - now
      return remainingMillis < 1
        ? Effect.void
        : Effect.andThen(Effect.sleep(Math.min(remainingMillis, freshMillis)), wait)
    })
    return wait
  }

  /**
   * Succeeds at once if the node has responded recently, and otherwise runs `probe`. Probes run one at a
   * time, so one successful probe is enough for all waiting callers. A probe that returns false counts only
   * for its own caller. A probe can wait behind a long transfer, so any other bytes end the wait too.
   */
  awaited<E>(probe: Effect.Effect<boolean, E>): Effect.Effect<void, E> {
    const recordAnswer = (isConclusive: boolean): void => {
      this.hasAnswered ||= isConclusive
    }
    const otherBytes: Effect.Effect<void> = Effect.flatMap(Effect.sleep(checkMillis), () =>
      this.isFresh ? Effect.void : otherBytes
    )
    return Effect.suspend(() =>
      this.isFresh
        ? Effect.void
        : Effect.raceFirst(Effect.map(Detached.run(probe), recordAnswer), otherBytes)
    ).pipe(this.oneAtATime.withPermits(1))
  }
}
