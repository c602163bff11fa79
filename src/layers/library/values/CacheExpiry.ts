/**
 * Sweeps away the expired entries of Effect's `Persistence`. On its own, `Persistence` removes an expired
 * entry only when that entry is read.
 *
 * `Persistence` does not pass an expiry to the `KeyValueStore`. Instead, the expiry is part of the value. The
 * key is `STORE_ID:KEY`, and the value is `[exit, expiresAtMillis]`. Two rules keep the sweep from removing
 * other data. First, it removes only entries in exactly this format. Second, it visits a `STORE_ID` only
 * after this process has written an unexpired entry under that `STORE_ID`.
 *
 * Entries do not expire through leases, because a large cache could use up the leases that locks need.
 * Proof: `test/layers/library/values/CacheExpiry.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Latch from "effect/Latch"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import * as Limits from "../../../domain/Limits.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as FailureLog from "./FailureLog.ts"
import * as RecordSweep from "./RecordSweep.ts"

const cachesMax = 16_384
const pauseMillisMin = 1_000
const pauseMillisMax = 60 * 60_000
const pauseMillisPerEntry = 100
const retryMillis = 60_000
const removalsAtOnceMax = 8
/** How long closing waits for the first removals. Under a test clock, the store may wait for that clock. */
const closeMillisMax = { systemClock: 5_000, otherClock: 500 }
const operation = "remove expired cache entries"

/** The sweep schedule of one store id. */
interface Cache {
  /** The earliest known expiry time, or infinity if no entry is known to expire. */
  dueMillis: number
  readonly dueChanged: Latch.Latch
}

/**
 * Starts the sweeper, which runs until the scope closes. Call the returned function after each `set` of a
 * string, so that the sweeper learns when the entry expires.
 */
export const make = Effect.fnUntraced(function* (prefix: string) {
  const scope = yield* Effect.scope
  const context = yield* Effect.context<never>()
  const clock = yield* Clock.Clock
  const logFailures = yield* FailureLog.make
  const startRemoval = yield* makeFirstRemovals
  const sweep = yield* makeSweep
  const oneAtATime = yield* Semaphore.make(1)
  const caches = new Map<string, Cache>()

  const keepClean = Effect.fnUntraced(function* (namespace: string, cache: Cache) {
    while (Number.isFinite(cache.dueMillis)) {
      const waitMillis = cache.dueMillis - clock.currentTimeMillisUnsafe()
      if (waitMillis > 0) {
        yield* Effect.timeoutOption(cache.dueChanged.await, Math.min(waitMillis, pauseMillisMax))
        cache.dueChanged.closeUnsafe()
        continue
      }
      cache.dueMillis = Number.POSITIVE_INFINITY
      const next = yield* logFailures(operation, sweep(Buffer.from(prefix + namespace))).pipe(
        oneAtATime.withPermits(1),
        Effect.orElseSucceed(() => ({ dueMillis: 0, pauseMillis: retryMillis }))
      )
      cache.dueMillis = Math.min(cache.dueMillis, next.dueMillis)
      yield* Effect.sleep(next.pauseMillis)
    }
    caches.delete(namespace)
  })

  const track = Effect.fnUntraced(function* (namespace: string, key: string, dueMillis: number) {
    const cache = caches.get(namespace)
    if (cache !== undefined) {
      if (dueMillis >= cache.dueMillis) return
      cache.dueMillis = dueMillis
      yield* cache.dueChanged.open
    } else if (caches.size >= cachesMax) {
      const refusal = `more than ${cachesMax} Persistence store ids are in use, so expired entries stay in the stores beyond that limit; use fewer store ids`
      yield* Effect.ignore(logFailures(operation, Effect.fail(refusal)))
    } else {
      // Sweep immediately, because earlier processes may have left expired entries.
      const newCache = { dueMillis: 0, dueChanged: Latch.makeUnsafe() }
      caches.set(namespace, newCache)
      yield* Effect.forkIn(Effect.setContext(keepClean(namespace, newCache), context), scope)
      startRemoval(Buffer.from(prefix + namespace), Buffer.from(prefix + key))
    }
  }, Effect.uninterruptible)

  return Effect.fnUntraced(function* (key: string, text: string, setAtMillis: number) {
    const namespace = key.slice(0, key.indexOf(":") + 1)
    if (namespace === "") return
    const dueMillis = expiryOf(text)
    if (!Number.isFinite(dueMillis) || dueMillis <= setAtMillis) return
    yield* track(namespace, key, dueMillis)
  })
})

/**
 * Builds a function that starts `removeAround` in the background. Closing the scope waits for these removals,
 * because a program may end right after its `set`, before any sweep has read a page.
 */
const makeFirstRemovals = Effect.gen(function* () {
  const removals = yield* FiberSet.make()
  const run = yield* FiberSet.runtime(removals)<KvStore>()
  const turns = yield* Semaphore.make(removalsAtOnceMax)
  const { otherClock, systemClock } = closeMillisMax
  const millis = RunningClock.isSystem(yield* Clock.Clock) ? systemClock : otherClock
  yield* Effect.addFinalizer(() =>
    Effect.timeoutOption(FiberSet.awaitEmpty(removals), millis).pipe(
      Effect.provideService(Clock.Clock, Context.get(Context.empty(), Clock.Clock))
    )
  )
  // The sweep reports a lasting failure.
  return (prefix: Uint8Array, key: Uint8Array): void =>
    void run(Effect.ignore(turns.withPermit(removeAround(prefix, key))))
})

/** Cleans one page behind `key`. Near the last key, it also cleans the first page, where old keys may lie. */
const removeAround = Effect.fnUntraced(function* (prefix: Uint8Array, key: Uint8Array) {
  const isExpired = (value: Uint8Array, nowMillis: number) =>
    expiryOf(Buffer.from(value).toString()) <= nowMillis
  const hasMore = yield* RecordSweep.removePage({ prefix, from: key }, isExpired)
  if (!hasMore) yield* RecordSweep.removePage({ prefix, until: key }, isExpired)
})

/**
 * Builds a function that sweeps a cache once. That function returns the time at which the next entry expires,
 * and how long to pause before the next sweep.
 */
const makeSweep = Effect.map(KvStore, (store) => {
  const removeUnchanged = (entries: ReadonlyArray<KeyedValue>) =>
    store.txn({
      compares: entries.map(RecordSweep.unchanged),
      onSuccess: entries.map(({ key }) => ({ _tag: "Delete", key })),
      onFailure: []
    })
  return Effect.fnUntraced(function* (prefix: Uint8Array) {
    const query = {
      span: { _tag: "Prefix", prefix },
      limit: Limits.transactionOperationsMax
    } as const
    let dueMillis = Number.POSITIVE_INFINITY
    let liveCount = 0
    let lifeMillisSum = 0
    let continuation: Uint8Array | undefined
    do {
      const page = yield* store.range({ ...query, continuation })
      const now = yield* Clock.currentTimeMillis
      const expiredEntries: Array<KeyedValue> = []
      for (const entry of page.entries) {
        const expiry = expiryOf(Buffer.from(entry.value).toString())
        if (expiry <= now) {
          expiredEntries.push(entry)
          continue
        }
        dueMillis = Math.min(dueMillis, expiry)
        liveCount += 1
        lifeMillisSum += Math.min(expiry - now, pauseMillisMax)
      }
      if (expiredEntries.length > 0 && !(yield* removeUnchanged(expiredEntries)).succeeded) {
        yield* Effect.forEach(expiredEntries, (entry) => removeUnchanged([entry]), {
          concurrency: 16
        })
      }
      continuation = page.continuation
    } while (continuation !== undefined)
    // Each sweep rereads all unexpired entries. To limit that cost, the pause between sweeps grows with the
    // cache. The pause is capped at the mean remaining lifetime of the entries.
    const pauseMillis = Math.min(
      lifeMillisSum / Math.max(1, liveCount),
      liveCount * pauseMillisPerEntry
    )
    return { dueMillis, pauseMillis: Math.max(pauseMillisMin, pauseMillis) }
  })
})

const entryStart = /^\[\{"_tag":(?:"Success","value":|"Failure","cause":\[)/

/** Returns the expiry time of a `Persistence` entry, or infinity if the text is not an expiring entry. */
function expiryOf(text: string): number {
  if (!entryStart.test(text)) return Number.POSITIVE_INFINITY
  const entry = Result.getOrUndefined(
    Result.try(() => JSON.parse(text) as [object, ...Array<unknown>])
  )
  return entry?.length === 2 && Object.keys(entry[0]).length === 2 && typeof entry[1] === "number"
    ? entry[1]
    : Number.POSITIVE_INFINITY
}
