/** SPEC §9: when the calls on a connection give up a silent node. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { RpcPulse } from "../../../../src/layers/base/wire/Liveness.ts"
import { start } from "../../../support/Fibers.ts"

it.effect("all calls give up a silent node when the first unanswered call does", () =>
  Effect.gen(function* () {
    const pulse = new RpcPulse(yield* Clock.Clock)
    const reader = Effect.succeed({ pull: Effect.succeed([Buffer.of(1)]) })
    const { pull } = yield* pulse.heardOn(reader as never)
    const waitFrom = (millis: number) =>
      start(Effect.andThen(Effect.delay(pulse.silentFor(4_000), millis), Clock.currentTimeMillis))
    const calls = yield* Effect.forEach([0, 2_600, 2_900, 3_599], waitFrom)
    yield* TestClock.adjust(2_500)
    yield* pull
    yield* TestClock.adjust(10_000)
    expect(yield* Fiber.joinAll(calls)).toEqual([6_600, 6_600, 6_600, 6_600])
  })
)

it.effect("a call stops waiting for a probe behind a transfer once other bytes arrive", () =>
  Effect.gen(function* () {
    const pulse = new RpcPulse(yield* Clock.Clock)
    const reader = Effect.succeed({ pull: Effect.succeed([Buffer.of(1)]) })
    const { pull } = yield* pulse.heardOn(reader as never)
    yield* pulse.awaited(Effect.succeed(true))
    const call = yield* start(
      pulse.awaited(Effect.onInterrupt(Effect.never, () => Effect.sleep(1_000)))
    )
    yield* TestClock.adjust(2_000)
    expect(call.pollUnsafe()).toBeUndefined()
    yield* pull
    yield* TestClock.adjust(500)
    expect(call.pollUnsafe()).toMatchObject({ _tag: "Success" })
  })
)
