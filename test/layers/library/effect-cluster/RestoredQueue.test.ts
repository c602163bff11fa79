/** After `restoreKeys`, a queue goes on, loses no item, and keeps the results of its items. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { PersistedQueueStore } from "effect/persistence/PersistedQueue"
import * as Result from "effect/Result"
import { Kv } from "../../../../src/index.ts"
import * as SealogPersistedQueue from "../../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import { backedUpStore, textOf } from "../../../support/BackedUpStore.ts"

const setUp = Effect.gen(function* () {
  const node = yield* backedUpStore()
  const services = yield* Effect.provideContext(
    Layer.build(SealogPersistedQueue.layer()),
    node.context
  )
  const queue = Context.get(services, PersistedQueueStore)
  const take = (maxAttempts = 3) =>
    queue.take({ name: "jobs", maxAttempts, retryDelay: () => Effect.succeed(Duration.zero) })
  return {
    backUp: node.save,
    restore: (from: string, overwrite: boolean) =>
      Effect.map(node.restore({ from, keys: { all: true }, overwrite }), ({ outcome }) =>
        Result.getOrThrow(outcome)
      ),
    offer: (id: string, element = id) => {
      const item = {
        name: "jobs",
        id,
        element,
        isCustomId: true,
        deduplicate: "untilExecuted"
      } as const
      return queue.offer(item)
    },
    take,
    complete: Effect.scoped(Effect.map(take(), ({ element }) => element)),
    cleanUp: queue.cleanup({ timeToLive: Duration.zero, failedTimeToLive: Duration.zero }),
    kinds: Effect.map(node.page, ({ entries }) =>
      entries.map(({ key }) => textOf(key).split("/")[1])
    ),
    deleteItems: Effect.provideContext(Kv.deleteRange({ prefix: "queue/item/" }), node.context)
  }
})

it.live("a finished item stays finished if its place comes back", () =>
  Effect.gen(function* () {
    const { backUp, complete, kinds, offer, restore } = yield* setUp
    yield* offer("a")
    const from = yield* backUp
    yield* Effect.andThen(complete, offer("b"))
    yield* restore(from, false)
    expect(yield* complete).toBe("b")
    expect(yield* kinds).toEqual(["done", "done", "item", "item"])
  })
)

it.live.each([false, true])(
  "a place from an item's last attempt is removed, and fails no item: the item is deleted %s",
  (isDeleted) =>
    Effect.gen(function* () {
      const { backUp, deleteItems, kinds, offer, restore, take } = yield* setUp
      yield* offer("a")
      yield* restore(yield* Effect.scoped(Effect.andThen(take(1), backUp)), false)
      if (isDeleted) yield* deleteItems
      yield* offer("b")
      expect(yield* Effect.scoped(take(1))).toMatchObject({ id: "b" })
      expect((yield* kinds).filter((kind) => kind !== "item")).toEqual(["done", "done"])
    })
)

it.live("`overwrite` makes a finished item run once more, and the cleanup waits for that", () =>
  Effect.gen(function* () {
    const { backUp, cleanUp, complete, kinds, offer, restore } = yield* setUp
    yield* offer("a")
    const from = yield* backUp
    yield* complete
    yield* Effect.andThen(restore(from, true), cleanUp)
    expect(yield* kinds).toEqual(["item", "place"])
    expect(yield* complete).toBe("a")
    yield* cleanUp
    expect(yield* kinds).toEqual([])
  })
)

it.live.each([false, true])(
  "an item that waits for a retry runs once, although its first place comes back: overwrite %s",
  (overwrite) =>
    Effect.gen(function* () {
      const { backUp, complete, kinds, offer, restore, take } = yield* setUp
      const fail = Effect.flip(Effect.scoped(Effect.andThen(take(), Effect.fail("no"))))
      yield* Effect.andThen(offer("first"), offer("a"))
      const from = yield* backUp
      // The first worker fetches only this item. The next worker then fetches for two.
      yield* Effect.exit(
        Effect.scoped(Effect.andThen(take(), Effect.andThen(fail, Effect.interrupt)))
      )
      yield* restore(from, overwrite)
      yield* offer("b")
      const elements = yield* Effect.all([complete, complete, complete], { concurrency: 3 })
      expect(elements.toSorted()).toEqual(["a", "b", "first"])
      yield* offer("d")
      expect(yield* complete).toBe("d")
      expect(new Set(yield* kinds)).toEqual(new Set(["done", "item"]))
    })
)

it.live("the cleanup keeps an item that was offered again, if its old result comes back", () =>
  Effect.gen(function* () {
    const { backUp, cleanUp, complete, kinds, offer, restore } = yield* setUp
    yield* Effect.andThen(offer("a"), complete)
    const from = yield* backUp
    yield* offer("a", "again")
    yield* Effect.andThen(restore(from, false), cleanUp)
    expect(yield* kinds).toEqual(["item", "place"])
    expect(yield* complete).toBe("again")
  })
)
