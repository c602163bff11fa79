/** SPEC §9: which reads keep decrypted rows, for how long, and which reads still meet the disk. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as KvExport from "../../../src/layers/procedures/KvExport.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../src/services/base/Telemetry.ts"
import { DamageMark } from "../../../src/services/replication/DamageMark.ts"
import { ForwardedRequest } from "../../../src/services/server/ForwardedRequest.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { KvStore, type RangeOptions } from "../../../src/services/store/KvStore.ts"
import { keysOf } from "../../simulation/damage/StateFaults.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { enableStorage, put, ready, text } from "../../support/NodeCalls.ts"

/** An encrypted node with the keys `a`, `b` and `c`. */
const setUp = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  const timers = { count: 0 }
  const sleep: Clock.Clock["sleep"] = (duration) =>
    Duration.toMillis(duration) === Limits.rangeCacheMillisMax
      ? Effect.acquireUseRelease(
          Effect.sync(() => timers.count++),
          () => clock.sleep(duration),
          () => Effect.sync(() => timers.count--)
        )
      : clock.sleep(duration)
  const disk = new MemoryDisk()
  const node = yield* Layer.build(memoryNode({ disk })).pipe(
    Effect.provideService(Clock.Clock, Object.assign(Object.create(clock), { sleep }))
  )
  const writes = ["a", "b", "c"].map((key) => put(key, key.repeat(100)))
  yield* inTime(Effect.provideContext(Effect.all([ready, enableStorage, ...writes]), node))
  const store = Context.get(node, KvStore)
  const { opens } = Context.get(node, Telemetry).counters
  const list = (options: Partial<RangeOptions> = {}) =>
    store.range({ span: Span.all, limit: 10, stale: true, ...options })
  const openCountOf = Effect.fnUntraced(function* <E>(read: Effect.Effect<unknown, E>) {
    const before = opens.storage
    yield* read
    return opens.storage - before
  })
  const otherCount = timers.count
  return { disk, list, node, openCountOf, store, timerCount: () => timers.count - otherCount }
})

it.effect("all rows go 30 s after the first one came, however often they are listed", () =>
  Effect.gen(function* () {
    const { list, openCountOf } = yield* setUp
    expect(yield* openCountOf(list({ limit: 1 }))).toBe(1)
    yield* TestClock.adjust(29_999)
    expect([yield* openCountOf(list()), yield* openCountOf(list())]).toEqual([2, 0])
    yield* TestClock.adjust(1)
    expect(yield* openCountOf(list())).toBe(3)
  })
)

it.effect("the cache has one timer while it holds rows, and none otherwise", () =>
  Effect.gen(function* () {
    const { list, store, timerCount } = yield* setUp
    yield* list({ span: Span.of({ prefix: text("none") }) })
    expect(timerCount()).toBe(0)
    yield* Effect.all([list({ limit: 1 }), list()])
    expect(timerCount()).toBe(1)
    yield* TestClock.adjust(Limits.rangeCacheMillisMax)
    expect(timerCount()).toBe(0)
    yield* list({ limit: 1 })
    expect(timerCount()).toBe(1)
    yield* inTime(store.delete(text("a")))
    expect(timerCount()).toBe(0)
  })
)

it.effect("an export, a later page and another member's range add nothing", () =>
  Effect.gen(function* () {
    const { list, openCountOf, store, timerCount } = yield* setUp
    const source = { range: store.range } as KvExport.Source
    for (const skipsDamaged of [false, true])
      yield* inTime(KvExport.toWriter({ ...source, skipsDamaged }, "nowhere", () => Effect.void))
    yield* list({ continuation: text("a") })
    yield* Effect.provideService(list(), ForwardedRequest, true)
    expect(timerCount()).toBe(0)
    expect(yield* openCountOf(list())).toBe(3)
  })
)

it.effect(
  "a range returns rows that were damaged since, while gets and scans meet the damage",
  () =>
    Effect.gen(function* () {
      const { disk, list, node, store } = yield* setUp
      // A mark would stop the node for a rebuild.
      Object.assign(Context.get(node, DamageMark), { set: () => {} })
      yield* inTime(Context.get(node, StateStore).flush)
      const page = yield* list()
      const { kv } = disk.state.sealedTables
      for (const key of keysOf(kv)) kv.set(key, Buffer.from(kv.get(key)!).reverse())
      const damage = { _tag: "ValueCorrupted" }
      expect(yield* list()).toEqual(page)
      expect(yield* Effect.flip(store.get(text("a"), { stale: true }))).toMatchObject(damage)
      expect((yield* list({ skipsDamaged: true })).lost).toHaveLength(3)
      yield* TestClock.adjust(Limits.rangeCacheMillisMax)
      expect(yield* Effect.flip(list())).toMatchObject(damage)
    })
)
