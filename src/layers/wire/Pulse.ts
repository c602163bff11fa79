/**
 * Whether the node at the other end of a connection is there: what has come from it just now says so, once
 * it has answered a question; else it is asked again. The kernel of a process that is stopped takes
 * connections, and bytes.
 *
 * What must never happen: a node taken for one that answers because it can be connected to.
 * Proof: `test/layers/client/Endpoints.test.ts`.
 */
import type * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as Socket from "effect/socket/Socket"
import * as MonotonicClock from "../MonotonicClock.ts"

/** How long what has come says that the node is there. */
const freshMillis = 1_000

/** Mutable: one per connection. */
export class RpcPulse {
  /** Batches of bytes. */
  heardCount = 0
  private heardAt = Number.NEGATIVE_INFINITY
  private hasAnswered = false
  private readonly nowMillis: () => number
  private readonly oneAtATime = Semaphore.makeUnsafe(1)

  constructor(clock: Clock.Clock) {
    this.nowMillis = () => MonotonicClock.nowMillisUnsafe(clock)
  }

  get isFresh(): boolean {
    return this.hasAnswered && this.nowMillis() - this.heardAt < freshMillis
  }

  /** The same socket, listened to. */
  heardOn({ reader, writer }: Socket.Socket): Socket.Socket {
    const heard = Effect.sync(() => {
      this.heardCount += 1
      this.heardAt = this.nowMillis()
    })
    return Socket.make({
      writer,
      reader: Effect.map(reader, ({ pull, upgrade }) => ({
        upgrade,
        pull: Effect.tap(pull, () => heard)
      }))
    })
  }

  /** Returns once the node is known to be there; `question` is asked once for all who wait. */
  awaited<E>(question: Effect.Effect<unknown, E>): Effect.Effect<void, E> {
    const answered = Effect.sync(() => {
      this.hasAnswered = true
    })
    return Effect.suspend(() =>
      this.isFresh ? Effect.void : Effect.andThen(question, answered)
    ).pipe(this.oneAtATime.withPermits(1))
  }
}
