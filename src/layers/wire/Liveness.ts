/**
 * Tracks whether the node at the other end of a connection is responsive. After the node has answered one
 * probe, any recently received bytes show that it is still responsive. If no bytes have arrived recently, the
 * node is probed again.
 *
 * An open connection is not enough, because the kernel accepts connections and bytes even for a suspended
 * process. Proof: `test/layers/client/Endpoints.test.ts`.
 */
import type * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as Socket from "effect/socket/Socket"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"

/** How long the node counts as responsive after bytes have arrived from it. */
const freshMillis = 1_000

/** The mutable state that tracks whether the node on one connection is responsive. */
export class RpcPulse {
  /** The number of batches of bytes received so far. */
  heardCount = 0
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

  /** Returns a socket that updates `heardCount` and `lastReadAt` whenever bytes arrive. */
  heardOn({ reader, writer }: Socket.Socket): Socket.Socket {
    const recordRead = Effect.sync(() => {
      this.heardCount += 1
      this.lastReadAt = this.nowMillis()
    })
    return Socket.make({
      writer,
      reader: Effect.map(reader, ({ pull, upgrade }) => ({
        upgrade,
        pull: Effect.tap(pull, () => recordRead)
      }))
    })
  }

  /**
   * Succeeds at once if the node has responded recently, and otherwise runs `probe`. Probes run one at a
   * time, so one successful probe is enough for all waiting callers.
   */
  awaited<E>(probe: Effect.Effect<unknown, E>): Effect.Effect<void, E> {
    const recordAnswer = Effect.sync(() => {
      this.hasAnswered = true
    })
    return Effect.suspend(() =>
      this.isFresh ? Effect.void : Effect.andThen(probe, recordAnswer)
    ).pipe(this.oneAtATime.withPermits(1))
  }
}
