/**
 * The store of Effect's `PersistedQueue` on Sealog. A consumer holds its items under a lease. If the consumer
 * stops renewing the lease, the items are delivered again.
 *
 * The layer requires `KvStore`, `Leases` and `Watch`, from an embedded node or a client. No item is lost, and
 * no two consumers hold the same item at once. Proof:
 * `test/layers/library/effect-cluster/SealogPersistedQueue.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Random from "effect/Random"
import * as Schedule from "effect/Schedule"
import * as Semaphore from "effect/Semaphore"
import * as Stream from "effect/Stream"
import * as Backoff from "../../../domain/Backoff.ts"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import type { Leases } from "../../../services/store/Leases.ts"
import { Watch } from "../../../services/store/Watch.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as FailureLog from "../values/FailureLog.ts"
import { QueueContention } from "./QueueContention.ts"
import type { Item, Keys, Place } from "./QueueRecords.ts"
import * as QueueRecords from "./QueueRecords.ts"
import type { Taken } from "./QueueTaking.ts"
import * as QueueTaking from "./QueueTaking.ts"
import {
  attemptsMax,
  Contended,
  decodeJson,
  encodeJson,
  exists,
  putJson,
  remove,
  TooLarge,
  valuesOf
} from "./Records.ts"
import * as Writes from "./Writes.ts"

/** Says where the queues are stored, and when the items of a failed consumer are delivered again. */
export interface Options {
  /** The key prefix in `KvStore`. Defaults to "queue/". */
  readonly prefix?: string | undefined
  /** How long an unresponsive program keeps its items before they are redelivered. Defaults to 30 s. */
  readonly lockExpiration?: Duration.Input | undefined
}

type Store = PersistedQueue.PersistedQueueStore["Service"]
type TakeOptions = Parameters<Store["take"]>[0]

const failing = <A, E extends { readonly message: string }, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.mapError(
    effect,
    (cause) => new PersistedQueue.PersistedQueueError({ message: cause.message, cause })
  )

/** The size limit of an item. The 64 spare bytes leave room to mark the stored item as failed later. */
const itemBytesMax = Limits.valueBytesMax - 64
const removalsMax = 100
const waitMillisMax = 3_000

/** The oldest supported `effect` lacks `deduplicate` and `isDeadLetterCause`, so these types declare them. */
type OfferOptions = Parameters<Store["offer"]>[0] & { readonly deduplicate?: string | undefined }
type DeadLetterSupport = Pick<typeof PersistedQueue, "make"> & {
  readonly isDeadLetterCause?: (cause: Cause.Cause<unknown>) => boolean
}
const { isDeadLetterCause = () => false }: DeadLetterSupport = PersistedQueue

/** Returns the operation that queues an item. `revision` is a recent revision of the store. */
const makeEnqueue = Effect.fnUntraced(function* (keys: Keys) {
  const clock = yield* Clock.Clock
  let count = 0
  return (
    queue: string,
    { attempts, itemName }: Place,
    { delayMillis, revision }: { readonly delayMillis: number; readonly revision: Revision }
  ) => {
    const now = clock.currentTimeMillisUnsafe()
    const place: Place = { itemName, attempts }
    count = (count + 1) % 100_000_000
    return delayMillis > 0
      ? putJson(keys.place(queue, itemName, { millis: now + delayMillis, count }), place)
      : putJson(keys.readyPlace(queue, itemName, { revision, count }), {
          ...place,
          queuedAtMillis: now
        })
  }
})

const makeOffer = Effect.fnUntraced(function* (keys: Keys) {
  const store = yield* KvStore
  const { get, write } = Writes.make(store)
  const enqueue = yield* makeEnqueue(keys)
  return Effect.fnUntraced(function* (options: OfferOptions) {
    const { deduplicate, delay, element, id, name } = options
    const itemName = keys.itemName(id)
    const key = keys.item(name, itemName)
    const value = encodeJson({ id, element } satisfies Item)
    const delayMillis = delay ? Duration.toMillis(delay) : 0
    const { revision, succeeded: isNew } = yield* store.txn({
      compares: [exists(key, false)],
      onSuccess: [],
      onFailure: []
    })
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const entry = isNew && attempt === 0 ? undefined : yield* get(key)
      const over = entry && decodeJson<Item>(entry).over
      if (entry !== undefined && (deduplicate !== "untilExecuted" || over === undefined)) return
      if (value.length > itemBytesMax) {
        return yield* new TooLarge({
          subject: "the item",
          bytes: value.length,
          bytesMax: itemBytesMax
        })
      }
      const isStored = yield* write({
        compares: Writes.unchanged(key, entry),
        operations: [
          { _tag: "Put", key, value },
          enqueue(name, { itemName, attempts: 0 }, { delayMillis, revision }),
          ...(over ? [remove(keys.over(name, itemName, over))] : [])
        ]
      })
      if (isStored) return
    }
    return yield* new Contended({ what: `the item ${id}` })
  })
})

/** Records the result of an attempt: finishes the item, schedules a retry, or requeues the item. */
const makeGiveBack = Effect.fnUntraced(function* (keys: Keys) {
  const scope = yield* Effect.scope
  const store = yield* KvStore
  const clock = yield* Clock.Clock
  const enqueue = yield* makeEnqueue(keys)
  const logFailures = yield* FailureLog.make
  return Effect.fnUntraced(function* (
    item: Taken,
    exit: Exit.Exit<unknown, unknown>,
    { maxAttempts, retryDelay }: TakeOptions
  ) {
    const { lease, place, placeKey, queue, release, revision } = item
    const now = clock.currentTimeMillisUnsafe()
    const { attempts, itemName } = place
    const takenKey = keys.taken(queue, itemName)
    const finish = (isFailed: boolean) => QueueTaking.ended(keys, item, { atMillis: now, isFailed })
    const planOperations = Effect.gen(function* () {
      if (Exit.isSuccess(exit)) return finish(false)
      if (isDeadLetterCause(exit.cause)) return finish(true)
      // An interruption does not count as an attempt.
      if (Cause.hasInterruptsOnly(exit.cause)) {
        return [putJson(placeKey, { ...place, attempts: attempts - 1 })]
      }
      if (attempts >= maxAttempts) return finish(true)
      const delayMillis = Duration.toMillis(yield* retryDelay(attempts))
      return [remove(placeKey), enqueue(queue, place, { delayMillis, revision })]
    })
    const operations = yield* Effect.onError(planOperations, () => Effect.sync(release))
    const transaction = store.txn({
      // The consumer's lease may have expired, so store the result only if the consumer still holds the item.
      compares: [{ _tag: "Revision", key: takenKey, operator: "equal", revision }],
      onSuccess: [remove(takenKey), ...operations],
      onFailure: []
    })
    const operation = "store the result of a queue item"
    const retryingWrite = Effect.retry(logFailures(operation, transaction), {
      schedule: Schedule.spaced(100),
      while: () => !lease.isLost()
    })
    const confirmedWrite = Effect.filterOrFail(
      retryingWrite,
      ({ succeeded }) => succeeded,
      () => "the consumer lost its lock, so the item may be delivered again"
    )
    // Wait for the write for up to `waitMillisMax`, which is long enough for a leader election. After that,
    // the write continues in the background.
    const fiber = yield* logFailures(operation, confirmedWrite).pipe(
      Effect.ignore,
      Effect.ensuring(Effect.sync(release)),
      Effect.forkIn(scope)
    )
    yield* Effect.timeoutOption(Effect.interruptible(Fiber.join(fiber)), waitMillisMax)
  })
})

const makeCleanup = Effect.fnUntraced(function* (keys: Keys) {
  const store = yield* KvStore
  const clock = yield* Clock.Clock
  return Effect.fnUntraced(function* (isFailed: boolean, timeToLive: Duration.Duration) {
    const until = clock.currentTimeMillisUnsafe() - Duration.toMillis(timeToLive)
    if (!(until >= 0)) return
    const span = {
      _tag: "Between",
      from: keys.allOver(isFailed),
      until: keys.overUntil(isFailed, until)
    } as const
    for (;;) {
      const { entries } = yield* store.range({ span, limit: removalsMax / 2, keysOnly: true })
      if (entries.length === 0) return
      const itemKeys = entries.map(({ key }) => keys.itemOfOver(key))
      const items = yield* valuesOf(store, itemKeys)
      // A restore of keys can bring back the index key of an item that has been offered again since.
      const finishedKeys = itemKeys.filter((_, at) => {
        const over = items[at] && decodeJson<Item>(items[at]).over
        return over?.isFailed === isFailed && keys.isOverAt(entries[at]!.key, over.atMillis)
      })
      yield* store.txn({
        // Do not remove an item that has been offered again in the meantime.
        compares: itemKeys.flatMap((key, at) => Writes.unchanged(key, items[at])),
        onSuccess: [...entries.map(({ key }) => key), ...finishedKeys].map(remove),
        onFailure: []
      })
    }
  })
})

/** Waits until the queue changes after `revision`, or until `millis` have passed. */
const makeAwaitChange = Effect.fnUntraced(function* (keys: Keys) {
  const watch = yield* Watch
  return (queue: string, revision: Revision, millis: number | undefined) => {
    const from = (revision + 1) as Revision
    const awaitPrefixChange = (prefix: Uint8Array) =>
      watch.changes({ span: { _tag: "Prefix", prefix }, from }).pipe(
        Stream.take(1),
        Stream.runDrain,
        Effect.catchTag("Compacted", () => Effect.void)
      )
    return Effect.raceAllFirst([
      awaitPrefixChange(keys.places(queue)),
      awaitPrefixChange(keys.allTaken(queue)),
      millis === undefined ? Effect.never : Effect.sleep(millis)
    ])
  }
})

const outagePauses: Backoff.Pauses = { min: 100, max: 5_000 }

/** These failures end a single call. A later call can succeed without any change to the program. */
const outageTags: ReadonlySet<string> = new Set<FailureMeaning.Tag>([
  "LeaseUnknown",
  "SequenceForgotten",
  "SessionUnknown",
  "SpaceLow",
  "TooManySessions"
])

/**
 * Retries during an outage, for as long as the consumer waits. Effect's SQL and Redis stores do the same. A
 * closed layer or client is not an outage.
 */
const makeOutlastOutage = Effect.zipWith(FailureLog.make, Effect.scope, (logFailures, scope) =>
  Effect.fnUntraced(function* <E extends { readonly _tag: string }>(step: Effect.Effect<void, E>) {
    for (let retries = 0; ; retries++) {
      const result = yield* Effect.result(step)
      if (result._tag === "Success") return
      const { failure } = result
      const isOutage = FailureMeaning.isTemporary(failure) || outageTags.has(failure._tag)
      const isClosed = scope.state._tag === "Closed" || FailureMeaning.isOfClosedClient(failure)
      if (!isOutage || isClosed) return yield* Effect.fail(failure)
      yield* Effect.ignore(logFailures("take a queue item yet", Effect.fail(failure)))
      yield* Effect.sleep(
        Backoff.millis(retries, outagePauses) * (yield* Random.nextBetween(0.5, 1))
      )
    }
  })
)

/** The local consumers that wait on one queue. One consumer at a time fetches items for all of them. */
interface Line {
  readonly turn: Semaphore.Semaphore
  readonly contention: QueueContention
  waiting: number
  /** Items that have been taken from the store, but not yet handed to a consumer. */
  readonly items: Array<Taken>
}

const makeTake = Effect.fnUntraced(function* (keys: Keys, lockMillis: number) {
  const scope = yield* Effect.scope
  const takeSome = yield* QueueTaking.make(keys, lockMillis)
  const giveBack = yield* makeGiveBack(keys)
  const awaitChange = yield* makeAwaitChange(keys)
  const outlastOutage = yield* makeOutlastOutage
  const lines = new Map<string, Line>()
  const lineOf = (queue: string) => {
    const line = lines.get(queue) ?? {
      turn: Semaphore.makeUnsafe(1),
      contention: new QueueContention(),
      waiting: 0,
      items: []
    }
    lines.set(queue, line)
    return line
  }
  /** Fetches items, or waits until another try is worthwhile. */
  const fetchOrWait = Effect.fnUntraced(function* (line: Line, { maxAttempts, name }: TakeOptions) {
    const { contention } = line
    const demand = { contention, count: line.waiting, timesMax: maxAttempts }
    const scan = yield* takeSome(name, demand, (items) => line.items.push(...items))
    if (line.items.length > 0 || !scan.isScarce) return
    if (scan.free.length === 0) yield* awaitChange(name, scan.revision, scan.millis)
    // A new item wakes every idle program at once.
    const pauseMillis = contention.pauseMillis(yield* Random.next)
    if (pauseMillis > 0) yield* Effect.sleep(pauseMillis)
  })
  /** Fetches items until at least one is available. */
  const fill = Effect.fnUntraced(function* (line: Line, options: TakeOptions) {
    while (line.items.length === 0) yield* outlastOutage(fetchOrWait(line, options))
  })

  return Effect.fnUntraced(function* (options: TakeOptions) {
    const line = lineOf(options.name)
    const leave = Effect.suspend(() => {
      line.waiting -= 1
      const surplusItems = line.items.splice(line.waiting)
      const interrupted = Exit.interrupt()
      return Effect.forEach(
        surplusItems,
        (item) => Effect.forkIn(giveBack(item, interrupted, options), scope),
        { discard: true }
      )
    })
    const takeFirst = Effect.uninterruptibleMask((restore) =>
      Effect.gen(function* () {
        line.waiting += 1
        let candidate: Taken | undefined
        while (candidate === undefined || candidate.lease.isLost()) {
          yield* restore(line.turn.withPermit(fill(line, options)))
          candidate = line.items.shift()
        }
        const item = candidate
        yield* Effect.addFinalizer((exit) => giveBack(item, exit, options))
        return item
      }).pipe(Effect.ensuring(leave))
    )
    return yield* takeFirst
  })
})

const make = Effect.fnUntraced(function* ({
  lockExpiration = "30 seconds",
  prefix = "queue/"
}: Options) {
  const keys = QueueRecords.keysUnder(prefix)
  const offer = yield* makeOffer(keys)
  const take = yield* makeTake(keys, Duration.toMillis(Duration.fromInputUnsafe(lockExpiration)))
  const cleanup = yield* makeCleanup(keys)
  const store: Store = {
    offer: (options) => failing(offer(options)),
    take: (options) =>
      Effect.map(failing(take(options)), ({ item, place }) => ({
        id: item.id,
        attempts: place.attempts,
        element: item.element
      })),
    cleanup: ({ failedTimeToLive, timeToLive }) =>
      failing(
        Effect.andThen(
          cleanup(false, timeToLive),
          failedTimeToLive === undefined ? Effect.void : cleanup(true, failedTimeToLive)
        )
      )
  }
  return store
})

/**
 * Provides the store of Effect's `PersistedQueue`. A consumer holds its items under a lease. If the consumer
 * stops renewing the lease, the items are delivered again.
 */
export const layer = (
  options: Options = {}
): Layer.Layer<PersistedQueue.PersistedQueueStore, never, KvStore | Leases | Watch> =>
  Layer.fresh(
    Layer.effect(PersistedQueue.PersistedQueueStore, make(OptionArguments.ofLayer(options)))
  )
