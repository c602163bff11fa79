/** Checks the defaults of a process, and the errors for a process that hangs, using the test clock. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import { fresh } from "../support/ProcessSealog.ts"

/** A process that keeps running and prints nothing. */
const silent: NodeProcess.Launch = {
  wrapper: [process.execPath, "-e", "setInterval(() => {}, 1000)"]
}

const reasonOf = <A>(wait: Effect.Effect<A, NodeProcess.ProcessFailure>) =>
  Effect.gen(function* () {
    const waiting = yield* Effect.forkChild(Effect.flip(wait), { startImmediately: true })
    yield* TestClock.adjust(hangMillis)
    return (yield* Fiber.join(waiting)).reason
  })

it.live.each([
  ["is encrypted, as a user's node is", {}, 2],
  ["stays in plaintext if its test asks for that", NodeProcess.inPlaintext, 0]
] as const)("a new node with a KEK %s", ([, launch, phase]) =>
  Effect.gen(function* () {
    const { endpoint } = yield* NodeProcess.serve({ ...(yield* fresh), launch })
    assert.strictEqual(
      (yield* (yield* PlainClient.connect(endpoint)).call("AdminStatus")).phase,
      phase
    )
  })
)

describe("waiting for the first output of a node process that prints nothing", () => {
  it.effect("times out with an error that says `is not ready`", () =>
    Effect.gen(function* () {
      const node = yield* NodeProcess.start(["serve"], silent)
      assert.include(yield* reasonOf(node.firstLine), "is not ready after")
      assert.include(yield* reasonOf(node.said(/ready/)), "has not printed /ready/")
    })
  )
})

describe("waiting for the exit of a node process that keeps running", () => {
  it.effect("times out with an error that says `has not ended`", () =>
    Effect.gen(function* () {
      const node = yield* NodeProcess.start(["serve"], silent)
      assert.include(yield* reasonOf(node.end), "has not ended within")
    })
  )
})
