/** Work of others between two rounds: it is done once, or who asked is told that the engine has stopped. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { StateWriteFailure } from "../../../../src/domain/storage/Errors.ts"
import { BetweenRounds } from "../../../../src/layers/replication/engine/BetweenRounds.ts"
import { settled, start } from "../../../support/Fibers.ts"

describe("work that is queued to run between two rounds of the engine's loop", () => {
  it.effect(
    "runs in the order of submission when the loop gets to it, and each caller gets its own result",
    () =>
      Effect.gen(function* () {
        const moments = new BetweenRounds()
        const done: Array<number> = []
        const work = (number: number) =>
          Effect.sync(() => {
            done.push(number)
            return number
          })
        const asked = yield* Effect.forEach([1, 2], (number) => start(moments.ask(work(number))))
        yield* settled
        expect([moments.isAsked, done]).toEqual([true, []])
        yield* moments.run
        expect(done).toEqual([1, 2])
        expect(yield* Effect.forEach(asked, (fibre) => Fiber.join(fibre))).toEqual([1, 2])
        expect(moments.isAsked).toBe(false)
      })
  )

  it.effect(
    "fails the loop if it fails, and waiting and later callers get the reason why the engine stopped",
    () =>
      Effect.gen(function* () {
        const moments = new BetweenRounds()
        const failure = new StateWriteFailure({ operation: "stage", cause: "no space" })
        const asked = [
          yield* start(Effect.flip(moments.ask(Effect.fail(failure)))),
          yield* start(Effect.flip(moments.ask(Effect.void)))
        ]
        yield* settled
        expect(yield* Effect.flip(moments.run)).toBe(failure)
        moments.stop("its disk is full")
        const later = yield* Effect.flip(moments.ask(Effect.void))
        const told = yield* Effect.forEach(asked, (fibre) => Fiber.join(fibre))
        for (const { reason } of [...told, later]) expect(reason).toBe("its disk is full")
      })
  )
})
