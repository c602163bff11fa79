/** Whoever waits without a limit asks again through an outage, says so once in a while, and not for ever. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { NodeStopped, NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { LeaseUnknown } from "../../../../src/domain/store/lease/Errors.ts"
import * as OutageRetry from "../../../../src/layers/base/runtime/OutageRetry.ts"

const notLeader = new NotLeader({ leader: undefined, detail: "nobody leads" })

it.effect(
  "retryDuringOutage retries a call while there is no leader until it succeeds, and reports the cause once a minute",
  () => {
    const told: Array<string> = []
    return Effect.gen(function* () {
      let isOver = false
      const asked = Effect.suspend(() =>
        isOver ? Effect.succeed("answer") : Effect.fail(notLeader)
      )
      const waiting = yield* Effect.forkChild(OutageRetry.retryDuringOutage(asked))
      for (let second = 0; second < 150; second++) yield* TestClock.adjust("1 second")
      expect(told).toHaveLength(3)
      expect(told[0]).toMatch(/nobody leads.*; retrying until there is an answer/)
      isOver = true
      yield* TestClock.adjust("1 second")
      expect(yield* Fiber.join(waiting)).toBe("answer")
    }).pipe(
      Effect.provideService(OutageRetry.OutageReport, (message) =>
        Effect.sync(() => told.push(message))
      )
    )
  }
)

it.effect(
  "retryDuringOutage keeps retrying a call that fails because a node is shutting down",
  () =>
    Effect.gen(function* () {
      const stopped = new NodeStopped({ reason: "it is shutting down", nodeName: "n1" as never })
      let callCount = 0
      const call = Effect.suspend(() => {
        callCount += 1
        return Effect.fail(stopped)
      })
      const waiting = yield* Effect.forkChild(OutageRetry.retryDuringOutage(call))
      for (let second = 1; second <= 300; second++) {
        yield* TestClock.adjust("1 second")
        expect(callCount).toBe(1 + 10 * second)
      }
      expect(waiting.pollUnsafe()).toBeUndefined()
      yield* Fiber.interrupt(waiting)
    })
)

it.effect.each([
  new NodeStopped({ reason: "a bug" }),
  new LeaseUnknown({ leaseId: "ab".repeat(16) as never })
])("retryDuringOutage does not retry a permanent failure: $_tag", (failure) =>
  Effect.gen(function* () {
    expect(yield* Effect.flip(OutageRetry.retryDuringOutage(Effect.fail(failure)))).toBe(failure)
  })
)

it.effect(
  "retryDuringOutage returns NotLeader without a retry if the caller's condition for retrying is false",
  () =>
    Effect.gen(function* () {
      const asked = OutageRetry.retryDuringOutage(Effect.fail(notLeader), () => false)
      expect(yield* Effect.flip(asked)).toBe(notLeader)
    })
)
