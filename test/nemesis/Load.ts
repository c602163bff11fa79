/** Runs all the clients of an episode concurrently, until the episode stops them. */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Clients from "./Clients.ts"
import * as Operator from "./Operator.ts"

export interface Options extends Omit<Clients.Options, "numbers" | "isOver"> {
  readonly seed: number
}

export type Load = Effect.Success<ReturnType<typeof begin>>

export const begin = Effect.fnUntraced(function* ({ seed, ...options }: Options) {
  let endsAt = Number.POSITIVE_INFINITY
  const isOver = () => performance.now() >= endsAt
  const clients = yield* Effect.forkChild(
    Effect.forEach(
      Array.from({ length: Clients.clientCount }, (_, id) => id),
      (id) => Clients.run(id, { ...options, numbers: seededNumbers(seed * 100 + id), isOver }),
      { concurrency: "unbounded" }
    )
  )
  const { recorder } = options
  return {
    /** Sets a deadline, `millis` from now, after which the clients start no new call. */
    endIn: (millis: number) => {
      endsAt = performance.now() + millis
    },
    millisLeft: () => Math.max(0, endsAt - performance.now()),
    /** Waits until `count` calls have been answered in total, or until the time-out. */
    answered: (count: number, withinMillis: number) =>
      Effect.timeoutOption(
        Operator.until(Effect.sync(() => recorder.answered >= count)),
        withinMillis
      ),
    /** Stops the clients, waits for their last calls, and returns every key that they may have written. */
    end: Effect.suspend(() => {
      endsAt = Number.NEGATIVE_INFINITY
      return Effect.map(Fiber.join(clients), (keys) => [...new Set(keys.flat())])
    })
  }
})
