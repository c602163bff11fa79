/** Expired entries of Effect's `Persistence` are removed without being read, and nothing else is. */
import { assert, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import { KeyValueStore, Persistable, Persistence } from "effect/persistence"
import * as Queue from "effect/Queue"
import * as Schema from "effect/Schema"
import { KeyEmpty } from "../../../../src/domain/store/kv/Errors.ts"
import * as SealogKeyValueStore from "../../../../src/layers/library/values/SealogKeyValueStore.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { interceptedStore } from "../../../support/InterceptedStore.ts"

const entry = (expiry: number | null) => JSON.stringify([{ _tag: "Success", value: 1 }, expiry])

class Session extends Persistable.Class<{ readonly payload: { readonly id: number } }>()(
  "Session",
  {
    primaryKey: ({ id }) => String(id),
    success: Schema.Void,
    error: Schema.String
  }
) {}

/** The cache has its own clock, so a test knows when a sweep has ended: the sweeper sleeps. */
const setUp = Effect.gen(function* () {
  const node = yield* interceptedStore
  const sleeps = yield* Queue.bounded<{ millis: number; wake: Effect.Effect<unknown> }>(16)
  let now = 0
  const clock: Clock.Clock = {
    ...(yield* Clock.Clock),
    currentTimeMillisUnsafe: () => now,
    currentTimeMillis: Effect.sync(() => now),
    sleep: Effect.fnUntraced(function* (duration) {
      const end = yield* Deferred.make<void>()
      const millis = Duration.toMillis(duration)
      yield* Queue.offer(sleeps, { millis, wake: Deferred.succeed(end, undefined) })
      yield* Deferred.await(end)
      now += millis
    })
  }
  const open = (removeExpired?: boolean) =>
    Persistence.layerKvs.pipe(
      Layer.provideMerge(SealogKeyValueStore.layer({ prefix: "cache/", removeExpired })),
      Layer.build,
      Effect.provideContext(Context.add(node.context, Clock.Clock, clock))
    )
  const services = yield* open()
  return {
    ...node,
    cache: Context.get(services, KeyValueStore.KeyValueStore),
    unswept: Context.get(yield* open(false), KeyValueStore.KeyValueStore),
    persistence: Context.get(services, Persistence.Persistence),
    nextSleep: Queue.take(sleeps)
  }
})

it.effect(
  "SealogKeyValueStore deletes the results that Effect's Persistence has cached in it once they expire",
  () =>
    Effect.gen(function* () {
      const { cache, nextSleep, persistence } = yield* setUp
      const sessions = yield* persistence.make({ storeId: "a:b", timeToLive: () => 1_000 })
      yield* sessions.setMany(
        Array.from(
          { length: 300 },
          (_, id) => [new Session({ id }), id % 2 ? Exit.void : Exit.fail("no")] as const
        )
      )
      const pause = yield* nextSleep
      assert.strictEqual(yield* cache.size, 300)
      yield* pause.wake
      yield* nextSleep
      assert.strictEqual(yield* cache.size, 0)
    })
)

it.effect(
  "the sweep for expired cache entries also deletes those that an earlier process wrote, and keeps all other keys",
  () =>
    Effect.gen(function* () {
      const { cache, nextSleep, unswept } = yield* setUp
      yield* unswept.set("s:old", entry(-1))
      yield* unswept.set("off:old", entry(-1))
      yield* unswept.set("off:new", entry(1))
      const others = {
        "audit:1": entry(0),
        "no store id": entry(1),
        "s:pair": '["a",0]',
        "s:more fields": '[{"_tag":"Success","value":1,"by":"me"},0]',
        "s:three parts": '[{"_tag":"Success","value":1},0,0]',
        "s:broken": '[{"_tag":"Success","value":',
        "s:for ever": entry(null),
        "s:later": entry(5_000)
      }
      for (const [key, value] of Object.entries(others)) yield* cache.set(key, value)
      yield* nextSleep
      assert.sameMembers([...(yield* cache.keys)], [...Object.keys(others), "off:old", "off:new"])
    })
)

it.effect(
  "the sweep for expired cache entries keeps an entry that is set again while the sweep runs",
  () =>
    Effect.gen(function* () {
      const { beforeTxn, cache, nextSleep, unswept } = yield* setUp
      for (const key of ["s:a", "s:b"]) yield* unswept.set(key, entry(0))
      beforeTxn(1, unswept.set("s:a", entry(5_000)))
      yield* cache.set("s:c", entry(5_000))
      yield* nextSleep
      assert.deepStrictEqual(yield* cache.keys, ["s:a", "s:c"])
    })
)

it.effect(
  "the sweep for expired cache entries sleeps until the next expiry, and wakes sooner if a new entry expires earlier",
  () =>
    Effect.gen(function* () {
      const { cache, nextSleep } = yield* setUp
      yield* cache.set("s:a", entry(600_000))
      yield* (yield* nextSleep).wake
      assert.strictEqual((yield* nextSleep).millis, 599_000)
      yield* cache.set("s:b", entry(3_000))
      yield* (yield* nextSleep).wake
      yield* nextSleep
      assert.deepStrictEqual(yield* cache.keys, ["s:a"])
    })
)

it.effect("the sweep for expired cache entries runs again after a read of the store fails", () =>
  Effect.gen(function* () {
    const { cache, hooks, nextSleep, store } = yield* setUp
    hooks.range = () => Effect.fail(new KeyEmpty({}))
    yield* cache.set("s:a", entry(1_000))
    const pause = yield* nextSleep
    hooks.range = store.range
    yield* pause.wake
    yield* nextSleep
    assert.strictEqual(yield* cache.size, 0)
  })
)

/** Runs a program that sets one entry, and closes its layer at once. */
const setAndClose = (context: Context.Context<KvStore>, key: string, afterSet = Effect.void) =>
  KeyValueStore.KeyValueStore.use((cache) => cache.set(key, entry(5_000))).pipe(
    Effect.andThen(afterSet),
    Effect.provide(SealogKeyValueStore.layer({ prefix: "cache/" })),
    Effect.provideService(KvStore, Context.get(context, KvStore))
  )

it.effect.each([
  { place: "behind its key", key: "s:m", expiredKey: "s:n" },
  { place: "at the start, if its key is the last", key: "s:z", expiredKey: "s:a" }
])(
  "the first `set` waits for no read, and closing the layer deletes expired entries $place",
  ({ expiredKey, key }) =>
    Effect.gen(function* () {
      const { context, hooks, store, unswept } = yield* setUp
      const live = Array.from({ length: 200 }, (_, at) => `s:b${at}`)
      yield* Effect.forEach(live, (name) => unswept.set(name, entry(5_000)), { concurrency: 200 })
      yield* unswept.set(expiredKey, entry(-1))
      const isSet = yield* Latch.make(false)
      // The program ends before the sweep of the whole cache has read a page.
      hooks.range = (query) =>
        query.span._tag === "Prefix"
          ? Effect.never
          : Effect.andThen(isSet.await, store.range(query))
      yield* setAndClose(context, key, Effect.asVoid(isSet.open))
      hooks.range = store.range
      assert.sameMembers([...(yield* unswept.keys)], [...live, key])
    })
)

it.effect("the layer closes under a test clock, even if the store answers no read", () =>
  Effect.gen(function* () {
    const { context, hooks } = yield* setUp
    let readCount = 0
    hooks.range = () =>
      Effect.acquireUseRelease(
        Effect.sync(() => readCount++),
        () => Effect.never,
        () => Effect.sync(() => readCount--)
      )
    yield* setAndClose(context, "s:a")
    assert.strictEqual(readCount, 0)
  })
)
