/** SPEC §23: a waiter takes a lock only while its own key exists, and otherwise joins the line again. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { SealogClient } from "../../../../src/client.ts"
import {
  Elections,
  Kv,
  KvStore,
  Leases,
  Locks,
  SealogLeases,
  SealogLocks
} from "../../../../src/index.ts"
import * as LockQueue from "../../../../src/layers/library/locks/LockQueue.ts"
import * as RemoteLockWaiter from "../../../../src/layers/library/locks/RemoteLockWaiter.ts"
import type { Held } from "../../../../src/services/library/Locks.ts"
import { settled } from "../../../support/Fibers.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import * as WaiterKeys from "../../../support/WaiterKeys.ts"

type Store = KvStore["Service"]
type Hold = (use: (held: Held) => Effect.Effect<void>) => Effect.Effect<void, unknown>

/** No renewal falls into a test, so only the line can show a waiter that its lease is gone. */
const options = { ttl: "1 hour" } as const

/** A program with its own lease. `over` can wrap its store. */
const program = Effect.fnUntraced(function* (over = (store: Store): Store => store) {
  const layer = Layer.merge(SealogLocks.layer(options), SealogLocks.elections(options))
  const context = yield* Effect.updateService(Layer.build(Layer.fresh(layer)), KvStore, over)
  const locks = Context.get(context, Locks)
  const lock: Hold = (use) => locks.withLock("job", use)
  const election: Hold = (use) => Context.get(context, Elections).campaign("job", "me", use)
  return { election, lock, locks }
})

const line = KvStore.use((store) =>
  Effect.map(LockQueue.lineOf(store, "job", false), ({ entries }) => entries)
)
const until = <E, R>(condition: Effect.Effect<boolean, E, R>) =>
  Effect.repeat(Effect.andThen(settled, condition), { until: (isMet) => isMet })
const deleteLine = WaiterKeys.remove("job/")

/** Starts a caller that holds the lock until `leave`. Returns once the caller has its key. */
const caller = Effect.fnUntraced(function* (hold: Hold) {
  const before = (yield* line).length
  const mayLeave = yield* Latch.make()
  let fencing: number | undefined
  const fiber = yield* Effect.forkScoped(
    hold((held) => {
      fencing = held.fencing
      return mayLeave.await
    })
  )
  yield* until(Effect.map(line, ({ length }) => length > before))
  yield* settled
  const hasEntered = () => fencing !== undefined
  return {
    entry: (yield* line).at(-1)!,
    fencing: () => fencing,
    hasEntered,
    entered: until(Effect.sync(hasEntered)),
    leave: Effect.andThen(mayLeave.open, Fiber.join(fiber))
  }
})
type Caller = Effect.Success<ReturnType<typeof caller>>

/** Expects that each waiter gets a new key, and enters only when that key is at the front. */
const expectTurns = Effect.fnUntraced(function* (waiters: ReadonlyArray<Caller>) {
  const waiting = new Set(waiters)
  const entered = () => [...waiting].filter(({ hasEntered }) => hasEntered())
  while (waiting.size > 0) {
    yield* until(Effect.sync(() => entered().length > 0))
    const holder = entered()[0]!
    expect(holder.fencing()).toBeGreaterThan(holder.entry.createRevision)
    const fencings = Effect.map(line, (all) => all.map(({ createRevision }) => createRevision))
    yield* until(Effect.map(fencings, ([first]) => first === holder.fencing()))
    expect(entered()).toEqual([holder])
    waiting.delete(holder)
    yield* holder.leave
  }
})

const ways = {
  "an embedded node": Effect.succeed(quietNode()),
  "a client": Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
}
type Services = Layer.Success<ReturnType<typeof SealogClient.layer>> &
  Layer.Success<ReturnType<typeof quietNode>>

describe.each(["an embedded node", "a client"] as const)("on %s,", (way) => {
  const provide = <A, E, R>(test: Effect.Effect<A, E, R>) =>
    Effect.gen(function* () {
      const layer: Layer.Layer<Services, unknown> = yield* ways[way]
      yield* Effect.provide(Effect.scoped(test), layer)
    })

  it.live.each(["lock", "election"] as const)(
    "waiters enter one at a time after all keys of the line were deleted (%s)",
    (kind) =>
      Effect.gen(function* () {
        const start = Effect.flatMap(program(), (each) => caller(each[kind]))
        yield* (yield* start).entered
        const waiters = yield* Effect.replicateEffect(start, 3)
        yield* deleteLine
        yield* expectTurns(waiters)
      }).pipe(provide)
  )

  it.live.each(["lease is revoked", "key is deleted", "key is overwritten"] as const)(
    "a waiter whose %s goes to the back of the line",
    (move) =>
      Effect.gen(function* () {
        const start = Effect.flatMap(program(), ({ lock }) => caller(lock))
        const [holder, removed, next] = [yield* start, yield* start, yield* start]
        const { key, lease } = removed.entry
        const [store, leases] = [yield* KvStore, yield* Leases]
        if (move === "lease is revoked") yield* leases.revoke(lease!)
        else if (move === "key is deleted") yield* store.delete(key)
        else yield* store.put(key, new Uint8Array(1))
        yield* Effect.andThen(holder.leave, next.entered)
        yield* until(Effect.map(line, ({ length }) => length === 2 || removed.hasEntered()))
        expect(removed.hasEntered()).toBe(false)
        yield* next.leave
        yield* expectTurns([removed])
      }).pipe(provide)
  )
})

const onNode = <A, E, R>(test: Effect.Effect<A, E, R>) =>
  Effect.provide(Effect.scoped(test), quietNode())

describe("within one program,", () => {
  it.live("a lock passes on without a read", () =>
    Effect.gen(function* () {
      let readCount = 0
      const counted = <A, E>(read: Effect.Effect<A, E>) =>
        Effect.ensuring(
          read,
          Effect.sync(() => readCount++)
        )
      const { lock } = yield* program((store) => ({
        ...store,
        get: (...input) => counted(store.get(...input)),
        range: (query) => counted(store.range(query))
      }))
      const callers = yield* Effect.replicateEffect(caller(lock), 4)
      expect(readCount).toBe(4)
      for (const { entered, leave } of callers) yield* Effect.andThen(entered, leave)
      expect(readCount).toBe(4)
    }).pipe(onNode)
  )

  /** `other` holds the lock, and the release of `holder` has found no key. */
  const afterMissingKey = Effect.fnUntraced(function* (
    remove: (holder: Caller) => Effect.Effect<unknown, unknown, KvStore | Leases>
  ) {
    const isAnswered = yield* Latch.make()
    const { lock } = yield* program((store) => ({
      ...store,
      delete: (key) => Effect.ensuring(store.delete(key), isAnswered.open)
    }))
    const [holder, heir, ...waiters] = yield* Effect.replicateEffect(caller(lock), 4)
    yield* remove(holder!)
    const other = yield* caller((yield* program()).lock)
    yield* Effect.all([holder!.leave, isAnswered.await, settled, heir!.leave])
    return { other, waiters }
  })

  it.live.each(["deleted", "revoked"] as const)(
    "every waiter checks its key once a release has found no key (%s)",
    (move) =>
      Effect.gen(function* () {
        const { other, waiters } = yield* afterMissingKey(({ entry }) =>
          move === "deleted" ? deleteLine : Leases.use(({ revoke }) => revoke(entry.lease!))
        )
        const hasAnyEntered = () => waiters.some(({ hasEntered }) => hasEntered())
        yield* until(Effect.map(line, ({ length }) => length === 3 || hasAnyEntered()))
        expect(hasAnyEntered()).toBe(false)
        yield* other.leave
        yield* expectTurns(waiters)
      }).pipe(onNode)
  )

  it.live("a waiter keeps its place if the check finds its key", () =>
    Effect.gen(function* () {
      const { waiters } = yield* afterMissingKey(({ entry }) =>
        KvStore.use((store) => store.delete(entry.key))
      )
      for (const { entered, entry, fencing, leave } of waiters) {
        yield* Effect.andThen(entered, leave)
        expect(fencing()).toBe(entry.createRevision)
      }
    }).pipe(onNode)
  )

  it.live("a waiter reads the line again if the waiter ahead of it gives up", () =>
    Effect.gen(function* () {
      const holder = yield* caller((yield* program()).lock)
      const { lock } = yield* program()
      const givesUp = yield* Latch.make()
      const impatient = yield* caller((use) => Effect.raceFirst(lock(use), givesUp.await))
      const waiter = yield* caller(lock)
      yield* KvStore.use((store) => store.delete(waiter.entry.key))
      yield* Effect.all([givesUp.open, impatient.leave, holder.leave])
      yield* expectTurns([waiter])
    }).pipe(onNode)
  )
})

it.live.each([
  { removalCount: 1, isTaken: true },
  { removalCount: 2, isTaken: false }
])(
  "withLockIfAvailable asks once more if its key is deleted at once, and never runs without a key: %o",
  ({ isTaken, removalCount }) =>
    Effect.gen(function* () {
      let putCount = 0
      const { locks } = yield* program((store) => ({
        ...store,
        put: (key, ...rest) =>
          Effect.tap(store.put(key, ...rest), () =>
            ++putCount > removalCount ? Effect.void : Effect.orDie(store.delete(key))
          )
      }))
      const lengthInside = yield* locks.withLockIfAvailable("job", () =>
        Effect.map(line, ({ length }) => length)
      )
      expect(lengthInside).toEqual(isTaken ? Option.some(1) : Option.none())
    }).pipe(onNode)
)

describe("if the line is deleted between two pages of a read,", () => {
  /** The holder's key is last in the order of keys, so the first page has only the waiter's key. */
  const tearing = Effect.gen(function* () {
    const store = yield* KvStore
    const { leaseId } = yield* SealogLeases.keep("1 hour")
    yield* Kv.put(`job/${"f".repeat(32)}`, "", { lease: leaseId })
    let isDeleted = false
    const range: Store["range"] = Effect.fnUntraced(function* (query) {
      const page = yield* store.range({ ...query, limit: 1 })
      if (page.continuation === undefined || isDeleted) return page
      isDeleted = true
      yield* Effect.orDie(Effect.provideService(deleteLine, KvStore, store))
      return page
    })
    return { ...store, range }
  })

  it.live("a waiter gets a new key before it enters", () =>
    Effect.gen(function* () {
      const store = yield* tearing
      const { locks } = yield* program(() => store)
      expect(yield* locks.withLock("job", () => line)).toHaveLength(1)
    }).pipe(onNode)
  )

  it.live("a remote caller is told to ask again, and then gets a new key", () =>
    Effect.gen(function* () {
      const { take } = yield* Effect.provideService(RemoteLockWaiter.make, KvStore, yield* tearing)
      const { leaseId } = yield* SealogLeases.keep("1 hour")
      expect((yield* Effect.flip(take({ name: "job", leaseId })))._tag).toBe("LockHeld")
      const { take: takeAgain } = yield* RemoteLockWaiter.make
      const { fencing } = yield* takeAgain({ name: "job", leaseId })
      expect(yield* line).toMatchObject([{ createRevision: fencing }])
    }).pipe(onNode)
  )
})
