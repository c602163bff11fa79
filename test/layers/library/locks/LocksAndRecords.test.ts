/** SPEC §23: reads show leases, and so the waiters of a lock and a user's records can share a prefix. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { KeyValueStore } from "effect/persistence/KeyValueStore"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { SealogClient } from "../../../../src/client.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as WaiterKey from "../../../../src/domain/store/lease/WaiterKey.ts"
import {
  Elections,
  Kv,
  KvSpan,
  KvStore,
  KvValues,
  Leases,
  Locks,
  SealogKeyValueStore,
  SealogLeases,
  SealogLocks,
  Watch
} from "../../../../src/index.ts"
import * as RemoteLockWaiter from "../../../../src/layers/library/locks/RemoteLockWaiter.ts"
import { text } from "../../../support/NodeCalls.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import * as WaiterKeys from "../../../support/WaiterKeys.ts"

const id = "ab".repeat(16)
const newLease = Effect.map(SealogLeases.keep("1 hour"), ({ leaseId }) => leaseId)
const asProcess = Effect.provide(
  Layer.fresh(Layer.merge(SealogLocks.layer(), SealogLocks.elections()))
)
const isFree = (name: string) =>
  asProcess(Effect.map(SealogLocks.withLockIfAvailable(Effect.void, name), Option.isSome))
const holding =
  (name: string) =>
  <A, E, R>(work: Effect.Effect<A, E, R>) =>
    asProcess(SealogLocks.withLock(work, name))
/** A store that ignores `withExpiry`, as an earlier release does. */
const withoutLeases = Effect.updateService(KvStore, (store) =>
  KvStore.of({ ...store, range: (options) => store.range({ ...options, withExpiry: false }) })
)

describe("a read with `withExpiry`", () => {
  const check = Effect.gen(function* () {
    const { get, range } = yield* KvStore
    const lease = yield* newLease
    const longest = "k".repeat(Limits.keyBytesMax)
    yield* Kv.put("kk", "1")
    yield* Kv.put(longest, "2", { lease })
    const query = { span: KvSpan.prefix("k"), limit: 9 }
    const { entries } = yield* range({ ...query, withExpiry: true })
    expect(entries.map((entry) => entry.lease)).toEqual([null, lease])
    for (const { key, ...stored } of entries) {
      expect(yield* get(key, { withExpiry: true })).toEqual(stored)
    }
    expect(yield* get(text("k"), { withExpiry: true })).toBeUndefined()
    for (const entry of (yield* range(query)).entries) expect(entry).not.toHaveProperty("lease")
  }).pipe(Effect.scoped)

  it.effect("returns each key's lease on an embedded node", () =>
    Effect.provide(check, quietNode())
  )
  it.live("returns each key's lease to a remote client", () =>
    Effect.flatMap(servedNode, ({ address }) =>
      Effect.provide(check, SealogClient.layer({ endpoints: [address] }))
    )
  )
})

const onNode = (
  name: string,
  test: () => Generator<
    Effect.Effect<unknown, unknown, Layer.Success<ReturnType<typeof quietNode>> | Scope.Scope>,
    void,
    never
  >
): void => it.effect(name, () => Effect.gen(test).pipe(Effect.scoped, Effect.provide(quietNode())))

describe("a key that is named like a lock waiter's key but has no lease", () => {
  onNode(
    "counts as neither lock holder nor election leader, but blocks the lock if the store's reads omit leases, as in earlier releases",
    function* () {
      yield* Kv.put(`job/${id}`, "a record")
      expect(yield* isFree("job")).toBe(true)
      expect(yield* asProcess(Elections.use(({ leader }) => leader("job")))).toBeUndefined()
      expect(yield* withoutLeases(isFree("job"))).toBe(false)
      expect(yield* Kv.getText(`job/${id}`)).toBe("a record")
    }
  )

  onNode(
    "counts as the lock's holder if the store writes all waiter keys without a lease",
    function* () {
      const detached = Effect.updateService(KvStore, (store) =>
        KvStore.of({ ...store, put: (key, value) => store.put(key, value) })
      )
      expect(yield* isFree("job").pipe(holding("job"), detached)).toBe(false)
    }
  )

  onNode("unblocks the next waiter when it overwrites the holder's leased key", function* () {
    yield* Kv.put(`job/${id}`, "", { lease: yield* newLease })
    const isWatching = yield* Latch.make(false)
    const waiter = yield* holding("job")(Effect.void).pipe(
      Effect.updateService(Watch, (watch) =>
        Watch.of({
          ...watch,
          changes: (options) =>
            Stream.tap(watch.changes({ ...options, marks: true }), () => isWatching.open)
        })
      ),
      Effect.forkChild
    )
    yield* isWatching.await
    yield* Kv.put(`job/${id}`, "a record")
    yield* Fiber.join(waiter)
  })

  onNode(
    "does not give a remote caller with the same key name an earlier place in the lock's queue",
    function* () {
      const leaseId = yield* newLease
      const take = (yield* RemoteLockWaiter.make).take({ name: "job", leaseId })
      yield* take
      const { revision } = yield* Kv.put((yield* WaiterKeys.under("job/"))[0]!, "")
      const { fencing } = yield* take
      expect(fencing).toBeGreaterThan(revision)
    }
  )
})

describe("a KvValues whose prefix also holds the keys of lock waiters", () => {
  const view = KvValues.make({ prefix: "t/", value: Schema.Int })
  const list = Effect.flatMap(view, (values) => Stream.runCollect(values.list))
  /** Follows the view. Returns an effect that ends the stream and yields its events. */
  const follow = Effect.gen(function* () {
    const values = yield* view
    const isListed = yield* Latch.make(false)
    const events = yield* values.changes().pipe(
      Stream.tap(({ _tag }) => (_tag === "Listed" ? isListed.open : Effect.void)),
      Stream.map((event) => ("key" in event ? `${event._tag} ${event.key}` : event._tag)),
      Stream.takeWhile((event) => event !== "Put end"),
      Stream.runCollect,
      Effect.forkScoped
    )
    yield* isListed.await
    return Effect.andThen(values.put("end", 0), Fiber.join(events))
  })

  onNode("lists all of its own values and no waiter's key", function* () {
    yield* Kv.put("t/a", "1")
    yield* Kv.put(`t/b/${id}`, "2", { lease: yield* newLease })
    const records = [
      ["a", 1],
      [`b/${id}`, 2]
    ]
    for (const read of [list, withoutLeases(list)]) {
      expect(yield* read.pipe(holding("t/a"), holding("t"))).toEqual(records)
      const asLeader = Elections.use(({ campaign }) => campaign("t/a", "n1", () => read))
      expect(yield* asProcess(asLeader)).toEqual(records)
    }
  })

  onNode(
    "streams the changes of its own values, but not the creation or deletion of a waiter's key",
    function* () {
      const lease = yield* newLease
      const waiter = `t/a/${WaiterKey.idOf(id)}`
      yield* Kv.put(waiter, "", { lease })
      const events = yield* follow
      yield* Kv.delete(waiter)
      yield* holding("t/a")(Kv.put("t/a", "1"))
      yield* Kv.put(`t/${id}`, "3", { lease })
      yield* Kv.delete(`t/${id}`)
      expect(yield* events).toEqual(["Listed", "Put a", `Put ${id}`, `Delete ${id}`])
    }
  )

  for (const [value, isLeased] of [
    ["damaged", false],
    ['"another schema"', true]
  ] as const) {
    onNode(
      `fails with Malformed if a key is named like a waiter's key but holds this invalid value: ${value}`,
      function* () {
        const events = yield* follow
        yield* Kv.put(`t/${id}`, value, { lease: isLeased ? yield* newLease : undefined })
        expect((yield* Effect.flip(events))._tag).toBe("Malformed")
        expect((yield* Effect.flip(list))._tag).toBe("Malformed")
      }
    )
  }
})

describe("a range that holds the keys of locks and of an election", () => {
  const prefix = "cart/"
  /** The waiters sort before, between and after the keys `cart/b` and `cart/d`. */
  const names = ["cart/a", "cart/a/1", "cart/a/2", "cart/c", "cart/e"]
  const amongWaiters = <A, E, R>(work: Effect.Effect<A, E, R>) =>
    Effect.gen(function* () {
      for (const key of ["cart/b", "cart/d"]) yield* Kv.put(key, "1")
      const locks = yield* Locks
      for (const name of names) yield* locks.take(name)
      const checked = Effect.gen(function* () {
        yield* work
        for (const name of [...names, "cart/leader"]) expect(yield* isFree(name)).toBe(false)
      })
      // The candidate's value is JSON, as a record's is.
      yield* Elections.use(({ campaign }) => campaign("cart/leader", "7", () => checked))
    }).pipe(Effect.scoped, asProcess)

  onNode("is listed, counted and deleted by Kv without those keys", function* () {
    yield* Effect.gen(function* () {
      expect(yield* Kv.count({ prefix })).toBe(2)
      expect(yield* Stream.runCollect(Kv.entries(prefix))).toEqual([
        ["cart/b", "1"],
        ["cart/d", "1"]
      ])
      for (const reverse of [false, true]) {
        const first = yield* Kv.page({ prefix, limit: 1, reverse })
        const second = yield* Kv.page({ prefix, limit: 1, reverse, after: first.next })
        const keys = [first, second].map(({ entries }) => entries.map(({ key }) => key))
        expect(reverse ? keys.reverse() : keys).toEqual([["cart/b"], ["cart/d"]])
      }
      expect(yield* Kv.deleteRange({ prefix })).toMatchObject({ deletedCount: 2 })
      expect(yield* Kv.page({ prefix, limit: 1 })).not.toHaveProperty("next")
    }).pipe(amongWaiters)
  })

  onNode("is listed, counted and deleted by a view without those keys", function* () {
    const view = yield* KvValues.make({ prefix, value: Schema.Int })
    yield* Effect.gen(function* () {
      expect(yield* Stream.runCollect(view.list)).toHaveLength(2)
      const existing = Stream.takeWhile(view.changes(), ({ _tag }) => _tag !== "Listed")
      expect(yield* Stream.runCollect(existing)).toHaveLength(2)
      expect(yield* KvValues.count(view)).toBe(2)
      expect(yield* KvValues.deleteRange(view, { all: true })).toMatchObject({ deletedCount: 2 })
    }).pipe(amongWaiters)
  })

  onNode("is listed, counted and cleared by a KeyValueStore without those keys", function* () {
    yield* Effect.gen(function* () {
      const { clear, isEmpty, keys, size } = yield* KeyValueStore
      expect(yield* Effect.all([keys, size, isEmpty])).toEqual([["b", "d"], 2, false])
      yield* clear
      expect(yield* Effect.all([keys, size, isEmpty])).toEqual([[], 0, true])
    }).pipe(amongWaiters, Effect.provide(SealogKeyValueStore.layer({ prefix })))
  })

  onNode("is counted and deleted in full, even if a page holds only waiters", function* () {
    yield* Effect.gen(function* () {
      expect(yield* Kv.count({ prefix })).toBe(2)
      expect(yield* Kv.deleteRange({ prefix })).toMatchObject({ deletedCount: 2 })
    }).pipe(
      Effect.updateService(KvStore, (store) =>
        KvStore.of({ ...store, range: (options) => store.range({ ...options, limit: 1 }) })
      ),
      amongWaiters
    )
  })

  onNode("shows those keys to KvStore.range", function* () {
    const store = yield* KvStore
    yield* Effect.gen(function* () {
      const { entries } = yield* store.range({ span: KvSpan.prefix("cart/c"), limit: 1 })
      expect(Buffer.from(entries[0]!.key).toString()).toMatch(/^cart\/c\/[0-9a-f]{32}$/)
    }).pipe(amongWaiters)
  })
})

onNode("Kv lists, counts and deletes a program's key that is named after its lease", function* () {
  const lease = yield* newLease
  yield* Kv.put(`worker/${lease}`, "", { lease })
  expect(yield* Stream.runCollect(Kv.entries("worker/"))).toHaveLength(1)
  expect(yield* Kv.count()).toBe(1)
  expect(yield* Kv.deleteRange({ all: true })).toMatchObject({ deletedCount: 1 })
})

onNode("a remote caller's lock outlasts the deletion of its range", function* () {
  yield* (yield* RemoteLockWaiter.make).take({ name: "job", leaseId: yield* newLease })
  yield* Kv.deleteRange({ prefix: "job/" })
  expect(yield* isFree("job")).toBe(false)
})

onNode("a leased key without the mark holds its lock until the lease ends", function* () {
  const lease = yield* newLease
  yield* Kv.put(`job/${id}`, "", { lease })
  expect(yield* isFree("job")).toBe(false)
  expect(yield* (yield* RemoteLockWaiter.make).holder("job")).toMatchObject({ lease })
  yield* Leases.use(({ revoke }) => revoke(lease))
  expect(yield* isFree("job")).toBe(true)
})

onNode("an empty lock name or election name is refused with KeyEmpty", function* () {
  const places = yield* RemoteLockWaiter.make
  const place = { name: "", leaseId: yield* newLease }
  const failures = [
    yield* Effect.flip(isFree("")),
    yield* Effect.flip(holding("")(Effect.void)),
    yield* Effect.flip(asProcess(Elections.use(({ leader }) => leader("")))),
    yield* Effect.flip(places.take(place)),
    yield* Effect.flip(places.leave(place))
  ]
  for (const { _tag } of failures) expect(_tag).toBe("KeyEmpty")
})
