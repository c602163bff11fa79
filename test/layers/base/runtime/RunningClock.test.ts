/** SPEC §9: a pause of the process does not fail a call that can still be answered. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import * as TestClock from "effect/testing/TestClock"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { KekProviderNone, KvStore, MemoryDisk, NodeName, Sealog } from "../../../../src/index.ts"
import * as RunningClock from "../../../../src/layers/base/runtime/RunningClock.ts"
import * as Gets from "../../../../src/layers/client/Gets.ts"
import * as RetrySchedule from "../../../../src/layers/client/RetrySchedule.ts"
import * as Writes from "../../../../src/layers/client/Writes.ts"
import * as QuiescenceBarrierLive from "../../../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as ExpiringRecords from "../../../../src/layers/library/values/ExpiringRecords.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as RetryPolicies from "../../../../src/layers/server/forwarding/RetryPolicies.ts"

/** Blocks the thread: as under SIGSTOP, time passes and no timer fires. */
const pause = (millis: number) =>
  Effect.sync(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, millis))
const start = Effect.forkChild({ startImmediately: true })

const deadlineMillis = 3_000
const settings = { proposalTimeoutMillis: deadlineMillis }
const key = Buffer.from("key")

describe("RunningClock, which does not count the time in which the process is paused,", () => {
  it.live(
    "keeps the pending calls of a node and a client from timing out, even if a pause outlasts their deadlines",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        const store = yield* KvStore
        yield* store.put(key, key)
        disk.logWriteMillis = 100
        let hasPaused = false
        /** Is refused until the pause is over, and once more after it. */
        const election = <A>(answer: A) => {
          let isOver = false
          return Effect.suspend(() => {
            if (isOver) return Effect.succeed(answer)
            isOver = hasPaused
            return Effect.fail(new NotLeader({ leader: undefined }))
          })
        }
        const way = () => {
          const answers = election([key])
          return { ask: () => answers } as never
        }
        const { duringElection } = yield* RetryPolicies.make
        const get = yield* Gets.make(way(), { deadlineMillis, stale: false })
        const write = yield* Writes.make(way(), { deadlineMillis, isPatient: true })
        const session = { sessionId: "0".repeat(32), sequence: 1 } as never
        const update = yield* ExpiringRecords.make({
          prefix: "r/",
          schema: Schema.Struct({ expiresAtMillis: Schema.Finite }),
          timeout: deadlineMillis
        })
        const calls: Record<string, Effect.Effect<unknown, { readonly _tag: string }>> = {
          proposal: store.put(key, key),
          record: update("a", (_, now) => [undefined, { expiresAtMillis: now + 60_000 }]),
          patience: duringElection(election(key)),
          request: Effect.retry(election(key), yield* RetrySchedule.until(deadlineMillis)),
          get: get(key),
          write: write({ _tag: "Delete", key }, session)
        }
        const running = yield* Effect.forEach(Object.entries(calls), ([name, call]) =>
          start(Effect.match(call, { onSuccess: () => [], onFailure: ({ _tag }) => [name, _tag] }))
        )
        yield* pause(deadlineMillis + 100)
        hasPaused = true
        expect((yield* Fiber.joinAll(running)).flat()).toEqual([])
      }).pipe(
        Effect.scoped,
        Effect.provide([
          Layer.provide(
            Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1"), settings }),
            KekProviderNone.layer
          ),
          NodeConfigLive.layer(settings),
          QuiescenceBarrierLive.layer
        ]),
        Effect.provideService(References.MinimumLogLevel, "None")
      )
    }
  )

  it.live("still times out an effect that never completes, after a pause", () =>
    Effect.gen(function* () {
      const waiting = yield* start(RunningClock.timeoutOption(Effect.never, 600))
      yield* pause(700)
      expect(yield* Fiber.join(waiting)).toEqual(Option.none())
    })
  )

  it.effect("counts a jump of the TestClock as elapsed time, and not as a pause", () =>
    Effect.gen(function* () {
      const before = yield* RunningClock.nowMillis
      yield* TestClock.adjust(60_000)
      expect((yield* RunningClock.nowMillis) - before).toBe(60_000)
    })
  )
})
