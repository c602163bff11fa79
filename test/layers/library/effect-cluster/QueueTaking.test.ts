/** Neither a wrong clock nor a large item holds up a queue. */
import { assert, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { PersistedQueueStore } from "effect/persistence/PersistedQueue"
import * as TestClock from "effect/testing/TestClock"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as Txn from "../../../../src/domain/store/kv/Txn.ts"
import { encodeJson } from "../../../../src/layers/library/effect-cluster/Records.ts"
import * as SealogPersistedQueue from "../../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import { interceptedStore } from "../../../support/InterceptedStore.ts"

const setUp = Effect.gen(function* () {
  const node = yield* interceptedStore
  const clock = yield* Clock.Clock
  const machine = Effect.fnUntraced(function* (aheadMillis: number) {
    const currentTimeMillisUnsafe = () => clock.currentTimeMillisUnsafe() + aheadMillis
    const context = Context.add(node.context, Clock.Clock, { ...clock, currentTimeMillisUnsafe })
    const services = yield* Effect.provideContext(
      Layer.build(SealogPersistedQueue.layer()),
      context
    )
    const queue = Context.get(services, PersistedQueueStore)
    const take = queue.take({
      name: "jobs",
      maxAttempts: 2,
      retryDelay: () => Effect.succeed(Duration.zero)
    })
    return {
      offer: (id: string, { delayMillis = 0, element = "" } = {}) =>
        queue.offer({
          name: "jobs",
          id,
          element,
          isCustomId: true,
          delay: Duration.millis(delayMillis)
        }),
      take,
      complete: Effect.scoped(Effect.map(take, ({ id }) => id)),
      fail: Effect.flip(Effect.scoped(Effect.flatMap(take, ({ id }) => Effect.fail(id))))
    }
  })
  return { ...node, here: yield* machine(0), ahead: yield* machine(3_600_000) }
})

it.effect(
  "a queue delivers items at once and in order, even if the machine that offered them has a clock that is ahead",
  () =>
    Effect.gen(function* () {
      const { ahead, here } = yield* setUp
      yield* ahead.offer("a")
      yield* here.offer("b")
      yield* ahead.offer("c")
      assert.strictEqual(yield* ahead.fail, "a")
      assert.deepStrictEqual(yield* Effect.replicateEffect(here.complete, 3), ["b", "c", "a"])
    })
)

it.effect(
  "a queue's writes to offer, take and complete an item are small enough to be batched with other calls",
  () =>
    Effect.gen(function* () {
      const { here, hooks, store } = yield* setUp
      const fits = new Set<boolean>()
      hooks.txn = (options) => {
        const txn = { _tag: "Txn", ...options } as const
        if (!Txn.isReadOnly(txn)) fits.add(KvFrame.isSmall(txn))
        return store.txn(options)
      }
      yield* here.offer("a")
      assert.strictEqual(yield* here.complete, "a")
      assert.deepStrictEqual([...fits], [true])
    })
)

it.effect(
  "a queue orders a delayed item by the time at which it became due, not by when it was offered",
  () =>
    Effect.gen(function* () {
      const { here } = yield* setUp
      yield* here.offer("b", { delayMillis: 10 })
      yield* here.offer("not due", { delayMillis: 1_000 })
      yield* here.offer("a")
      yield* TestClock.adjust(20)
      yield* here.offer("c")
      assert.deepStrictEqual(yield* Effect.replicateEffect(here.complete, 3), ["a", "b", "c"])
    })
)

it.effect(
  "a queue delivers large items to many workers, and refuses an item over the size limit",
  () =>
    Effect.gen(function* () {
      const { here } = yield* setUp
      const ids = [..."abcdefg"]
      const element = "x".repeat(1_000_000)
      for (const id of ids) yield* here.offer(id, { element })
      assert.sameMembers(yield* Effect.replicateEffect(here.complete, 7, { concurrency: 7 }), ids)
      const { message } = yield* Effect.flip(here.offer("h", { element: element + element }))
      assert.include(message, "the limit is 1048512 bytes")
    })
)

it.effect(
  "a queue can record an item as failed even if an earlier release stored it at the maximum value size",
  () =>
    Effect.gen(function* () {
      const { here, keysUnder, store } = yield* setUp
      yield* here.offer("a")
      const [key] = yield* keysUnder("queue/item/")
      const element = "x".repeat(Limits.valueBytesMax - 30)
      yield* store.put(Buffer.from(key!), encodeJson({ id: "a", element }))
      yield* Effect.replicateEffect(here.fail, 2)
      assert.lengthOf(yield* keysUnder("queue/failed/"), 1)
    })
)

it.effect(
  "a queue logs that an item may be delivered again if it cannot record the item as done",
  () =>
    Effect.gen(function* () {
      const { here, keysUnder, store } = yield* setUp
      const lines: Array<unknown> = []
      yield* here.offer("a")
      yield* here.take.pipe(
        Effect.andThen(keysUnder("queue/taken/")),
        Effect.flatMap(([key]) => store.delete(Buffer.from(key!))),
        Effect.scoped,
        Effect.provide(Logger.layer([Logger.make(({ message }) => lines.push(message))]))
      )
      assert.include(lines.join(), "may be delivered again")
    })
)
