/** A read that hangs keeps one thread, and no caller that has a previous answer. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as LatestAnswer from "../../../../src/layers/base/runtime/LatestAnswer.ts"
import { LogLines } from "../../../support/LogLines.ts"

const withinMinute = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.forkChild(effect).pipe(
    Effect.tap(TestClock.adjust("1 minute")),
    Effect.flatMap(Fiber.join)
  )

it.effect("callers share a slow read, get the previous answer, and cause one warning", () =>
  Effect.gen(function* () {
    const lines = new LogLines()
    let count = 0
    const read = Effect.suspend(() => Effect.delay(Effect.succeed(++count), "20 seconds"))
    const answer = yield* Effect.provide(
      LatestAnswer.make(read, "slow"),
      Logger.layer([lines.logger])
    )
    const twice = withinMinute(Effect.all([answer, answer], { concurrency: 2 }))
    expect(yield* Effect.replicateEffect(twice, 3)).toEqual([
      [1, 1],
      [1, 1],
      [2, 2]
    ])
    expect(lines.all.map(({ message }) => message)).toEqual(["slow"])
  })
)

it.effect("a prompt answer counts at once, and a failure replaces the previous answer", () =>
  Effect.gen(function* () {
    const reads: Array<Effect.Effect<string, string>> = [
      Effect.succeed("old"),
      Effect.succeed("new"),
      Effect.fail("gone"),
      Effect.never
    ]
    const answer = yield* LatestAnswer.make(
      Effect.suspend(() => reads.shift()!),
      "slow"
    )
    const text = withinMinute(Effect.catch(answer, Effect.succeed))
    expect(yield* Effect.replicateEffect(text, 4)).toEqual(["old", "new", "gone", "gone"])
  })
)
