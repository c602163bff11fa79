/** A node whose host name does not resolve yet waits for a while, and then has to be restarted. */
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { ListenFailure } from "../../../src/domain/api/Errors.ts"
import * as CommandFailure from "../../../src/layers/command/Failure.ts"
import * as NameLookup from "../../../src/layers/socket/NameLookup.ts"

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

it.effect("waits for the resolver, and takes no other failure for that", () =>
  Effect.gen(function* () {
    let tries = 0
    const listening = Effect.suspend(() => (++tries < 5 ? Effect.fail(forNow) : Effect.succeed(7)))
    const waiting = yield* Effect.forkChild(NameLookup.awaited(listening))
    yield* TestClock.adjust("10 seconds")
    expect(yield* Fiber.join(waiting)).toBe(7)
    expect(yield* Effect.flip(NameLookup.awaited(Effect.fail(forGood)))).toBe(forGood)

    const never = yield* Effect.forkChild(Effect.flip(NameLookup.awaited(Effect.fail(forNow))))
    yield* TestClock.adjust("2 minutes")
    expect(yield* Fiber.join(never)).toBe(forNow)
    expect([codeOf(forNow), codeOf(forGood)]).toEqual([75, 1])
  })
)
