/**
 * Counts the unanswered requests on a connection from a member. After the member's key has changed, the
 * connection stays open until these requests are answered, so that their outcome is known (SPEC §9).
 *
 * Proof: `test/layers/base/socket/OpenRequests.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"

/** How long the accepted requests may take once the key is replaced. */
export const answersMillisMax = 60_000
/** The time for the last answer to reach the member. */
const lingerMillis = 1_000

export interface OpenRequests {
  /** Runs the handler of a request. A request that comes too late does not run, and ends the connection. */
  readonly track: <A, E, R>(handler: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
  /**
   * Call this when the key that opened the connection is replaced. No further request is accepted: a member
   * opens a new connection as soon as it has a new key, and an attacker could have stolen the old key.
   */
  readonly retire: () => void
  /** Returns when the connection must close. */
  readonly ended: Effect.Effect<void>
}

/** The requests of the current connection, or `undefined` unless it came in at the peer port. */
export const Current: Context.Reference<OpenRequests | undefined> = Context.Reference<
  OpenRequests | undefined
>("sealog/OpenRequests", { defaultValue: () => undefined })

/** Creates the counter for one connection. */
export const make = (): OpenRequests => {
  const retirement = Latch.makeUnsafe(false)
  const drain = Latch.makeUnsafe(false)
  let count = 0
  const release = Effect.sync(() => {
    count -= 1
    if (retirement.isOpen() && count === 0) drain.openUnsafe()
  })
  return {
    track: (handler) =>
      Effect.suspend(() => {
        if (retirement.isOpen()) return Effect.andThen(drain.open, Effect.never)
        count += 1
        return Effect.ensuring(handler, release)
      }),
    retire: () => void retirement.openUnsafe(),
    ended: Effect.gen(function* () {
      yield* retirement.await
      if (count > 0) yield* Effect.timeoutOption(drain.await, answersMillisMax)
      yield* Effect.sleep(lingerMillis)
    })
  }
}
