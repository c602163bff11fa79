/** Which failures the storages of an Effect cluster retry. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { attemptsMax, repeated } from "../../../../src/layers/library/effect-cluster/Records.ts"

it.effect.each([
  { _tag: "LeaderLost", takesMillis: 0, attemptCount: attemptsMax + 1 },
  { _tag: "TooManyProposals", takesMillis: 0, attemptCount: attemptsMax + 1 },
  { _tag: "NotLeader", takesMillis: 4_000, attemptCount: 3 },
  { _tag: "ValueTooLarge", takesMillis: 0, attemptCount: 1 }
])(
  "the retry policy of the Effect cluster storages gives a call that keeps failing with $_tag a total of $attemptCount attempt(s)",
  ({ _tag, attemptCount, takesMillis }) =>
    Effect.gen(function* () {
      let count = 0
      const call = Effect.delay(
        Effect.failSync(() => ({ _tag, count: ++count })),
        takesMillis
      )
      const calling = yield* Effect.forkChild(Effect.flip(repeated(call)))
      yield* TestClock.adjust("1 minute")
      expect(yield* Fiber.join(calling)).toEqual({ _tag, count: attemptCount })
    })
)
