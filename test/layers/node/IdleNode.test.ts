/** A day on a test clock is cheap, because an idle node sets few timers. It still acts in time. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as TestClock from "effect/testing/TestClock"
import {
  KekProviderNone,
  Kv,
  KvStore,
  LeaseId,
  Leases,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Sealog
} from "../../../src/index.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { kek } from "../../support/MemoryNode.ts"

const key = Buffer.from("key")
/** After an entry, the node ticks for 30 s, and scans its leases 20 times. */
const timersPerEntry = 30 + 20
const hourMillis = 3_600_000

/** Runs a test on a node, and counts the timers that the node sets. */
const onNode = <E>(
  test: (timerCount: () => number) => Effect.Effect<void, E, KvStore | Leases | NodeStatus>,
  beginSealed = false
) =>
  Clock.clockWith((clock) => {
    let count = 0
    const sleep: Clock.Clock["sleep"] = (duration) => {
      count += 1
      return clock.sleep(duration)
    }
    const node = Sealog.layerKvMemory({
      disk: new MemoryDisk(),
      nodeName: NodeName.make("n1"),
      beginSealed
    })
    const parts = Layer.merge(
      beginSealed ? kek() : KekProviderNone.layer,
      Layer.succeed(Clock.Clock, { ...clock, sleep })
    )
    return Effect.provide(
      test(() => count),
      Layer.provide(node, parts)
    )
  }).pipe(Effect.provideService(References.MinimumLogLevel, "None"))

const putLeased = Effect.fnUntraced(function* (digit: string, ttlMillis: number) {
  const { leaseId } = yield* (yield* Leases).grant({
    leaseId: LeaseId.make(digit.repeat(32)),
    ttlMillis
  })
  yield* (yield* KvStore).put(key, key, { lease: leaseId })
})

describe("an idle node", () => {
  it.effect("sets fewer than two timers a minute", () =>
    onNode(
      Effect.fnUntraced(function* (timerCount) {
        const store = yield* KvStore
        yield* store.put(key, key)
        yield* TestClock.adjust("1 hour")
        expect(timerCount()).toBeLessThan(200)
        yield* TestClock.adjust("23 hours")
        expect(timerCount()).toBeLessThan(2 * 24 * 60)
        expect(yield* store.put(key, key)).toMatchObject({ revision: 2 })
      })
    )
  )

  it.effect(
    "expires a key with a TTL of 90 days on time, and sets fewer than 20 timers a day until then",
    () =>
      onNode(
        Effect.fnUntraced(function* (timerCount) {
          yield* Kv.put("token", "v", { ttl: "90 days" })
          yield* TestClock.adjust(90 * 24 * hourMillis - 1)
          expect(yield* Kv.getText("token")).toBe("v")
          yield* TestClock.adjust("1 second")
          expect(yield* Kv.getText("token")).toBeUndefined()
          expect(timerCount()).toBeLessThan(90 * 20)
        }),
        true
      )
  )

  it.effect("expires a two-hour lease within one second of its deadline, and not earlier", () =>
    onNode(
      Effect.fnUntraced(function* (timerCount) {
        const store = yield* KvStore
        yield* putLeased("1", 2 * hourMillis)
        const { lastIndex } = yield* NodeStatus.status
        yield* TestClock.adjust(hourMillis)
        expect(yield* (yield* Leases).list).toMatchObject([{ remainingMillis: hourMillis }])
        yield* TestClock.adjust(hourMillis - 1)
        expect(yield* store.get(key)).toBeDefined()
        yield* TestClock.adjust("1 second")
        expect(yield* store.get(key)).toBeUndefined()
        // The node also writes the lease's remaining time to its log.
        const recordCount = (yield* NodeStatus.status).lastIndex - lastIndex
        expect(recordCount).toBeLessThan(40)
        expect(timerCount() - recordCount * timersPerEntry).toBeLessThan(1_000)
      })
    )
  )

  it.effect(
    "expires a short lease on time, even if it was already waiting for a longer lease to expire",
    () =>
      onNode(
        Effect.fnUntraced(function* () {
          const store = yield* KvStore
          yield* putLeased("1", 24 * hourMillis)
          yield* TestClock.adjust("1 minute")
          yield* putLeased("2", 2_000)
          yield* TestClock.adjust(1_999)
          expect(yield* store.get(key)).toBeDefined()
          yield* TestClock.adjust("1 second")
          expect(yield* store.get(key)).toBeUndefined()
        })
      )
  )

  it.effect("wakes its engine to run work that is passed to `betweenRounds`", () =>
    onNode(
      Effect.fnUntraced(function* () {
        const engine = yield* Effect.flatMap(Effect.serviceOption(RaftEngine), Effect.fromOption)
        yield* TestClock.adjust("1 minute")
        const work = yield* Effect.forkChild(engine.betweenRounds(Effect.succeed("done")))
        yield* TestClock.adjust("1 second")
        expect(yield* Fiber.join(work)).toBe("done")
      })
    )
  )
})
