import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import * as SharedTimeout from "../../../../src/layers/base/runtime/SharedTimeout.ts"
import { start } from "../../../support/Fibers.ts"

const late = () => Effect.succeed("late")

/** A time-out of 100 ms, on a clock that counts its timers. */
const counted = Effect.gen(function* () {
  const testClock = yield* Clock.Clock
  const timers = { set: 0, running: 0 }
  const sleep: Clock.Clock["sleep"] = (duration) =>
    Effect.suspend(() => {
      timers.set += 1
      timers.running += 1
      return Effect.ensuring(
        testClock.sleep(duration),
        Effect.sync(() => timers.running--)
      )
    })
  const scope = yield* Scope.fork(yield* Effect.scope)
  const shared = yield* Scope.provide(SharedTimeout.make(100), scope)
  const clock = Object.assign(Object.create(testClock), { sleep })
  // Only the time-out sleeps on the counting clock.
  const timeoutOrElse: SharedTimeout.SharedTimeout = (effect, orElse) =>
    shared(Effect.provideService(effect, Clock.Clock, testClock), orElse).pipe(
      Effect.provideService(Clock.Clock, clock)
    )
  return { close: Scope.close(scope, Exit.void), timeoutOrElse, timers }
})

describe("a shared time-out", () => {
  it.effect("ends each of many overlapping calls when and as a time-out of its own would", () =>
    Effect.gen(function* () {
      const { timeoutOrElse, timers } = yield* counted
      const calls = [0, 1, 30, 99, 100, 101, 250, 900].flatMap((at) =>
        [0, 1, 99, 101, 5_000].map((millis) => ({ at, millis }))
      )
      const fibers = yield* Effect.forEach(calls, ({ at, millis }) =>
        Effect.sleep(at).pipe(
          Effect.andThen(timeoutOrElse(Effect.as(Effect.sleep(millis), "done"), late)),
          Effect.zip(Clock.currentTimeMillis),
          start
        )
      )
      yield* TestClock.adjust(1_000)
      expect(yield* Fiber.joinAll(fibers)).toEqual(
        calls.map(({ at, millis }) => (millis < 100 ? ["done", at + millis] : ["late", at + 100]))
      )
      expect(timers.running).toBe(0)
    })
  )

  it.effect(
    "ends a call that has its own limit at that limit, whatever the limits of earlier calls",
    () =>
      Effect.gen(function* () {
        const timeoutOrElse = yield* SharedTimeout.make(100)
        const limits = [40, 100, 0, 20, 99, 300, 100]
        const fibers = yield* Effect.forEach(limits, (millis, at) =>
          Effect.sleep(5 * at).pipe(
            Effect.andThen(timeoutOrElse(Effect.never, () => Clock.currentTimeMillis, millis)),
            start
          )
        )
        yield* TestClock.adjust(1_000)
        expect(yield* Fiber.joinAll(fibers)).toEqual(limits.map((millis, at) => 5 * at + millis))
      })
  )

  it.effect("sets one timer for calls that end in time, and passes their failures on", () =>
    Effect.gen(function* () {
      const { timeoutOrElse, timers } = yield* counted
      for (const exit of [Exit.succeed(1), Exit.fail("refused"), Exit.die("bug")]) {
        const call = timeoutOrElse(Effect.andThen(Effect.yieldNow, exit), late)
        expect(yield* Effect.exit(call)).toEqual(exit)
      }
      expect(timers.set).toBe(1)
    })
  )

  it.effect("gives a call that is repeated at once its whole time again", () =>
    Effect.gen(function* () {
      const { timeoutOrElse } = yield* counted
      const call = timeoutOrElse(Effect.never, () => Clock.currentTimeMillis)
      const calls = yield* start(Effect.all([call, call, call]))
      yield* TestClock.adjust(300)
      expect(yield* Fiber.join(calls)).toEqual([100, 200, 300])
    })
  )

  it.effect("waits for the clean-up of a late or interrupted call, and delays no other", () =>
    Effect.gen(function* () {
      const { timeoutOrElse } = yield* counted
      const slow = Effect.onInterrupt(Effect.never, () => Effect.sleep(50))
      const endOf = (call: Effect.Effect<unknown>) =>
        start(Effect.andThen(call, Clock.currentTimeMillis))
      const ends = [
        yield* endOf(Fiber.interrupt(yield* start(timeoutOrElse(slow, late)))),
        yield* endOf(timeoutOrElse(slow, late)),
        yield* endOf(timeoutOrElse(Effect.never, late))
      ]
      yield* TestClock.adjust(150)
      expect(yield* Fiber.joinAll(ends)).toEqual([50, 150, 100])
    })
  )

  it.effect("follows the clock of each caller, whichever clock made it", () =>
    Effect.gen(function* () {
      const timeoutOrElse = yield* SharedTimeout.make(100)
      const call = timeoutOrElse(Effect.never, late)
      const ownClock = yield* TestClock.make()
      const first = yield* start(call)
      const second = yield* start(Effect.provideService(call, Clock.Clock, ownClock))
      yield* ownClock.adjust(100)
      expect([first.pollUnsafe(), second.pollUnsafe()]).toEqual([undefined, Exit.succeed("late")])
      yield* TestClock.adjust(100)
      expect(yield* Fiber.join(first)).toBe("late")
    })
  )

  it.effect("goes on after a program's callback has thrown at a late call", () =>
    Effect.gen(function* () {
      const { timeoutOrElse } = yield* counted
      const call = timeoutOrElse(Effect.never, late)
      const [first, second] = [Effect.runFork(call), yield* start(call)]
      first.addObserver(() => {
        throw new Error("the program's own bug")
      })
      yield* TestClock.adjust(100)
      expect(second.pollUnsafe()).toEqual(Exit.succeed("late"))
    })
  )

  it.effect("leaves no timer behind when its scope closes, or after a later call", () =>
    Effect.gen(function* () {
      const { close, timeoutOrElse, timers } = yield* counted
      yield* timeoutOrElse(Effect.yieldNow, late)
      expect(timers.running).toBe(1)
      yield* close
      expect(timers.running).toBe(0)
      yield* timeoutOrElse(Effect.yieldNow, late)
      expect(timers.running).toBe(0)
    })
  )

  it.effect("still ends a call that outlasts its scope", () =>
    Effect.gen(function* () {
      const { close, timeoutOrElse } = yield* counted
      const call = yield* start(timeoutOrElse(Effect.never, late))
      yield* close
      yield* TestClock.adjust(100)
      expect(yield* Fiber.join(call)).toBe("late")
    })
  )
})
