/** SPEC §12, §14, §15: a leader runs encryption and membership changes one at a time. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import * as AdminLockLive from "../../../src/layers/membership/AdminLockLive.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { AdminLock, type TurnHolder } from "../../../src/services/membership/AdminLock.ts"
import { start } from "../../support/Fibers.ts"

const take = (holder: TurnHolder) => Effect.flatMap(AdminLock, (turns) => turns.take(holder))

const withTurns = <A, E>(test: Effect.Effect<A, E, AdminLock>) =>
  Effect.provide(
    test,
    Layer.provide(AdminLockLive.layer, NodeConfigLive.layer({ proposalTimeoutMillis: 1_000 }))
  )

describe("the administration lock, which serializes encryption and membership changes,", () => {
  it.effect("has one holder at a time, and then passes to the next waiter", () =>
    withTurns(
      Effect.gen(function* () {
        const first = yield* take("membership")
        const waiting = yield* start(take("encryption"))
        yield* TestClock.adjust(999)
        assert.isUndefined(waiting.pollUnsafe())
        first.end()
        const second = yield* Fiber.join(waiting)
        assert.strictEqual((yield* refusalOf("membership"))._tag, "CutoverInFlight")
        second.end()
        yield* take("cutover")
      })
    )
  )

  it.effect(
    "fails a waiter at the time-out, with an error that says which kind of change holds the lock",
    () =>
      withTurns(
        Effect.gen(function* () {
          for (const [holder, tag] of refusals) {
            const held = yield* take(holder)
            assert.strictEqual((yield* refusalOf("encryption"))._tag, tag)
            held.end()
          }
        })
      )
  )

  it.effect("is refused to a second cutover without waiting while the first cutover holds it", () =>
    withTurns(
      Effect.gen(function* () {
        yield* take("cutover")
        const refusal = yield* Effect.flip(take("cutover"))
        assert.strictEqual(refusal._tag, "CutoverInFlight")
      })
    )
  )

  it.effect(
    "stays held after its holder calls `end`, until all work that was registered with `keep` has settled",
    () =>
      withTurns(
        Effect.gen(function* () {
          const turn = yield* take("cutover")
          const [settleOne, settleTwo] = [turn.keep(), turn.keep()]
          turn.end()
          turn.end()
          settleOne()
          settleOne()
          assert.strictEqual((yield* refusalOf("membership"))._tag, "CutoverInFlight")
          settleTwo()
          yield* take("membership")
        })
      )
  )

  it.effect("passes to the next waiter if an earlier waiter is interrupted", () =>
    withTurns(
      Effect.gen(function* () {
        const turn = yield* take("membership")
        const use = Effect.acquireUseRelease(
          take("encryption"),
          () => Effect.never,
          ({ end }) => Effect.sync(end)
        )
        const leaving = yield* start(use)
        const holding = yield* start(use)
        yield* Fiber.interrupt(leaving)
        turn.end()
        yield* TestClock.adjust(1)
        assert.strictEqual((yield* refusalOf("membership"))._tag, "CutoverInFlight")
        yield* Fiber.interrupt(holding)
        yield* take("membership")
      })
    )
  )
})

const refusals = [
  ["membership", "MembershipChangeInProgress"],
  ["encryption", "CutoverInFlight"],
  ["cutover", "CutoverInFlight"]
] as const

/** Returns the rejection, and asserts that it arrives exactly at the time-out. */
const refusalOf = (holder: TurnHolder) =>
  Effect.gen(function* () {
    const refused = yield* start(Effect.flip(take(holder)))
    yield* TestClock.adjust(999)
    assert.isUndefined(refused.pollUnsafe())
    yield* TestClock.adjust(1)
    return yield* Fiber.join(refused)
  })
