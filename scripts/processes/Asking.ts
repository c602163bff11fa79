/** Waits for a condition by polling, which is the only way to observe a cluster from outside. */
import * as Effect from "effect/Effect"

const askMillis = 50

/** Polls until `ask` returns a value, ignoring its errors. The caller must add a timeout. */
export const answered = <A, E, R>(
  ask: Effect.Effect<A | undefined, E, R>
): Effect.Effect<A, never, R> =>
  Effect.gen(function* () {
    for (;;) {
      const answer = yield* Effect.option(ask)
      if (answer._tag === "Some" && answer.value !== undefined) return answer.value
      yield* Effect.sleep(askMillis)
    }
  })
