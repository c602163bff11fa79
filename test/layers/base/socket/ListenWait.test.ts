/** A node waits for a while if its host name does not resolve yet, or its address is late. */
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { ListenFailure } from "../../../../src/domain/server/api/Errors.ts"
import * as ListenWait from "../../../../src/layers/base/socket/ListenWait.ts"
import * as CommandFailure from "../../../../src/layers/command/Failure.ts"
import * as LogOutput from "../../../../src/layers/command/serve/LogOutput.ts"

const failureOf = (cause: string) => new ListenFailure({ listen: "n3.example:7170", cause })
const forNow = failureOf("getaddrinfo EAI_AGAIN n3.example")
const forGood = failureOf("getaddrinfo ENOTFOUND n3.example")

const codeOf = (failure: ListenFailure) => {
  let code: number | undefined
  CommandFailure.teardownOf({ exitCode: undefined })(
    Exit.failCause(Cause.fail(failure)),
    (given) => {
      code = given
    }
  )
  return code
}

it.effect(
  "a node that resolves its listen address retries a temporary DNS failure for a limited time, and does not retry a permanent failure",
  () =>
    Effect.gen(function* () {
      let tries = 0
      const listening = Effect.suspend(() =>
        ++tries < 5 ? Effect.fail(forNow) : Effect.succeed(7)
      )
      const waiting = yield* Effect.forkChild(ListenWait.awaited(listening))
      yield* TestClock.adjust("10 seconds")
      expect(yield* Fiber.join(waiting)).toBe(7)
      expect(yield* Effect.flip(ListenWait.awaited(Effect.fail(forGood)))).toBe(forGood)

      const never = yield* Effect.forkChild(Effect.flip(ListenWait.awaited(Effect.fail(forNow))))
      yield* TestClock.adjust("2 minutes")
      expect(yield* Fiber.join(never)).toBe(forNow)
      expect([codeOf(forNow), codeOf(forGood)]).toEqual([75, 1])
    })
)

it.effect.each([
  { cause: "EADDRNOTAVAIL", isExpected: true, warningCount: 61, code: 75 },
  { cause: "EADDRNOTAVAIL", isExpected: undefined, warningCount: 0, code: 1 },
  { cause: "EADDRINUSE", isExpected: true, warningCount: 0, code: 1 },
  { cause: "EAI_AGAIN", isExpected: undefined, warningCount: 61, code: 75 }
])(
  "a lasting $cause gives $warningCount unbuffered warnings and exit code $code (address expected: $isExpected)",
  ({ cause, code, isExpected, warningCount }) =>
    Effect.gen(function* () {
      const lines: Array<string> = []
      const write = (line: string) => void lines.push(line)
      const { layer } = LogOutput.make({ format: "text", isLogged: () => true, write })
      const wait = Effect.provide(
        Effect.flip(ListenWait.awaited(Effect.fail(failureOf(cause)))),
        layer
      )
      const waiting = yield* Effect.forkChild(
        isExpected ? Effect.provideService(wait, ListenWait.IsAddressExpected, true) : wait
      )
      yield* TestClock.adjust("2 minutes")
      const failure = yield* Fiber.join(waiting)
      expect(lines).toHaveLength(warningCount)
      expect(codeOf(failure)).toBe(code)
      expect(CommandFailure.jsonOf(failure)).toEqual(CommandFailure.jsonOf(failureOf(cause)))
    })
)
