/** SPEC §9: a connection outlives its key until its requests are answered, but accepts no late request. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import * as OpenRequests from "../../../../src/layers/base/socket/OpenRequests.ts"

const retiredWith = Effect.fnUntraced(function* (handler: Effect.Effect<void>) {
  const requests = OpenRequests.make()
  const end = yield* Effect.forkChild(requests.ended)
  yield* Effect.forkChild(requests.track(handler), { startImmediately: true })
  requests.retire()
  yield* TestClock.adjust(10_000)
  assert.isUndefined(end.pollUnsafe())
  return { requests, end }
})

it.effect(
  "a connection whose node key was replaced ends only after its pending request is answered",
  () =>
    Effect.gen(function* () {
      const { end } = yield* retiredWith(Effect.sleep(11_000))
      yield* TestClock.adjust(5_000)
      yield* Fiber.join(end)
    })
)

it.effect(
  "a connection whose node key was replaced ends after a time limit if a request is never answered",
  () =>
    Effect.gen(function* () {
      const { end } = yield* retiredWith(Effect.never)
      yield* TestClock.adjust(OpenRequests.answersMillisMax)
      yield* Fiber.join(end)
    })
)

it.effect("a connection with a member's old key runs no new request", () =>
  Effect.gen(function* () {
    const requests = OpenRequests.make()
    requests.retire()
    const late = yield* Effect.forkChild(requests.track(Effect.void), { startImmediately: true })
    assert.isUndefined(late.pollUnsafe())
  })
)

it.effect(
  "a connection does not run a request that arrives 10 seconds after its node key was replaced",
  () =>
    Effect.gen(function* () {
      const { end, requests } = yield* retiredWith(Effect.never)
      const late = yield* Effect.forkChild(requests.track(Effect.void), { startImmediately: true })
      yield* TestClock.adjust(5_000)
      yield* Fiber.join(end)
      assert.isUndefined(late.pollUnsafe())
    })
)
