/** A survey has a reply for every member, whether the member answers, fails or stays silent. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import * as TestClock from "effect/testing/TestClock"
import type { Incarnation, NodeName } from "../../../../src/domain/Ids.ts"
import * as Survey from "../../../../src/layers/base/runtime/Survey.ts"
import { start } from "../../../support/Fibers.ts"

describe("a survey, which sends one request to every member,", () => {
  it.effect(
    "asks all members at once, returns the replies in member order, and interrupts the requests that time out",
    () =>
      Effect.gen(function* () {
        let interruptCount = 0
        const silence = Effect.onInterrupt(Effect.never, () =>
          Effect.sync(() => {
            interruptCount += 1
          })
        )
        const questions: ReadonlyArray<Effect.Effect<string, string>> = [
          silence,
          Effect.delay(Effect.succeed("slow"), 900),
          Effect.fail("refused"),
          silence,
          Effect.succeed("fast")
        ]
        const survey = yield* start(Survey.run(questions.keys(), (at) => questions[at]!, 1_000))
        yield* TestClock.adjust(999)
        expect(survey.pollUnsafe()).toBeUndefined()
        yield* TestClock.adjust(1)
        const replies = yield* Fiber.join(survey)
        const timedOut = { _tag: "TimedOut", message: "no answer within 1000 ms" }
        expect(replies.map(({ answer, member }) => [member, Result.merge(answer)])).toMatchObject([
          [0, timedOut],
          [1, "slow"],
          [2, "refused"],
          [3, timedOut],
          [4, "fast"]
        ])
        expect(Survey.answersOf(replies)).toEqual(["slow", "fast"])
        expect(interruptCount).toBe(2)
      })
  )

  it.effect("waits for the slowest member if it has no time limit", () =>
    Effect.gen(function* () {
      const ask = (hours: number) => Effect.delay(Effect.succeed(hours), `${hours} hours`)
      const survey = yield* start(Survey.runWithoutTimeLimit([24, 1], ask))
      yield* TestClock.adjust("24 hours")
      expect(Survey.answersOf(yield* Fiber.join(survey))).toEqual([24, 1])
    })
  )

  it.effect(
    "rejects an answer with OtherNode if the sender's incarnation is not that of the member it asked",
    () =>
      Effect.gen(function* () {
        const member = { nodeName: "n2" as NodeName, incarnation: "a" as Incarnation }
        const stranger = { nodeName: "n9" as NodeName, incarnation: "b" as Incarnation }
        expect(yield* Survey.verifySender(member, Effect.succeed(member))).toBe(member)
        const failure = yield* Effect.flip(Survey.verifySender(member, Effect.succeed(stranger)))
        expect(failure._tag).toBe("OtherNode")
        expect(failure.message).toContain("n9")
      })
  )
})
