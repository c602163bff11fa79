/**
 * The store of Effect's `PersistedQueue`, kept in Sealog: whoever has taken an item and is not heard of any
 * more has it no longer.
 *
 * It needs `KvStore`, `Leases` and `Watch`, of a node in this program or of a client. What must never happen:
 * an item that is done by nobody; one that two are at. Proof:
 * `test/layers/effect-cluster/SealogPersistedQueue.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Schedule from "effect/Schedule"
import * as Semaphore from "effect/Semaphore"
import * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import type { Leases } from "../../services/requests/Leases.ts"
import { Watch } from "../../services/requests/Watch.ts"
import * as FailureLog from "../program/FailureLog.ts"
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
  TooLarge
} from "./Records.ts"
import * as Writes from "./Writes.ts"

export interface Options {
  /** What its keys begin with in `KvStore`; "queue/" if left out. */
  readonly prefix?: string | undefined
  /** After this an item of a program that is not heard of any more is given to another; 30 s if left out. */
  readonly lockExpiration?: Duration.Input | undefined
}

type Store = PersistedQueue.PersistedQueueStore["Service"]
type TakeOptions = Parameters<Store["take"]>[0]

const failing = <A, E extends { readonly message: string }, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.mapError(
    effect,
    (cause) => new PersistedQueue.PersistedQueueError({ message: cause.message, cause })
  )

/** Leaves room to record that the item has failed. */
const itemBytesMax = Limits.valueBytesMax - 64
const removalsMax = 100
const waitMillisMax = 3_000

/** What the lowest `effect` that there may be does not know yet. */
type Offered = Parameters<Store["offer"]>[0] & { readonly deduplicate?: string | undefined }
type Judging = Pick<typeof PersistedQueue, "make"> & {
  readonly isDeadLetterCause?: (cause: Cause.Cause<unknown>) => boolean
}
const { isDeadLetterCause = () => false }: Judging = PersistedQueue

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
  const { get, write } = yield* Writes.make
  const store = yield* KvStore
  const enqueue = yield* makeEnqueue(keys)
  return Effect.fnUntraced(function* (options: Offered) {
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
      const found = isNew && attempt === 0 ? undefined : yield* get(key)
      const over = found && decodeJson<Item>(found).over
      if (found !== undefined && (deduplicate !== "untilExecuted" || over === undefined)) return
      if (value.length > itemBytesMax) {
        return yield* new TooLarge({
          subject: "the item",
          bytes: value.length,
          bytesMax: itemBytesMax
        })
      }
      const isDone = yield* write({
        compares: Writes.unchanged(key, found),
        operations: [
          { _tag: "Put", key, value },
          enqueue(name, { itemName, attempts: 0 }, { delayMillis, revision }),
          ...(over ? [remove(keys.over(name, itemName, over))] : [])
        ]
      })
      if (isDone) return
    }
    return yield* new Contended({ what: `the item ${id}` })
  })
})

/** What becomes of an item when whoever has taken it has ended. */
const makeGiveBack = Effect.fnUntraced(function* (keys: Keys) {
  const own = yield* Effect.scope
  const store = yield* KvStore
  const clock = yield* Clock.Clock
  const enqueue = yield* makeEnqueue(keys)
  const logged = yield* FailureLog.make
  return Effect.fnUntraced(function* (
    found: Taken,
    exit: Exit.Exit<unknown, unknown>,
    { maxAttempts, retryDelay }: TakeOptions
  ) {
    const { lease, place, placeKey, queue, revision } = found
    const now = clock.currentTimeMillisUnsafe()
    const { attempts, itemName } = place
    const taken = keys.taken(queue, itemName)
    const over = (isFailed: boolean) => QueueTaking.ended(keys, found, { atMillis: now, isFailed })
    const after = Effect.gen(function* () {
      if (Exit.isSuccess(exit)) return over(false)
      if (isDeadLetterCause(exit.cause)) return over(true)
      // It was not the item's fault.
      if (Cause.hasInterruptsOnly(exit.cause)) {
        return [putJson(placeKey, { ...place, attempts: attempts - 1 })]
      }
      if (attempts >= maxAttempts) return over(true)
      const delayMillis = Duration.toMillis(yield* retryDelay(attempts))
      return [remove(placeKey), enqueue(queue, place, { delayMillis, revision })]
    })
    const operations = yield* after
    const given = store.txn({
      // Else it was given to somebody else meanwhile.
      compares: [{ _tag: "Revision", key: taken, operator: "equal", revision }],
      onSuccess: [remove(taken), ...operations],
      onFailure: []
    })
    const operation = "store the result of a queue item"
    const patiently = Effect.retry(logged(operation, given), {
      schedule: Schedule.spaced(100),
      while: () => !lease.isLost()
    })
    const confirmed = Effect.filterOrFail(
      patiently,
      ({ succeeded }) => succeeded,
      () => "its lock has ended, so the item may be delivered again"
    )
    // Through an election; whoever ends here does not wait for longer.
    const giving = yield* Effect.forkIn(Effect.ignore(logged(operation, confirmed)), own)
    yield* Effect.timeoutOption(Effect.interruptible(Fiber.join(giving)), waitMillisMax)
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
      const { entries } = yield* store.range({ span, limit: removalsMax / 2 })
      if (entries.length === 0) return
      yield* store.txn({
        // One that was offered again meanwhile is to be done.
        compares: entries.map(({ key }) => exists(key)),
        onSuccess: entries.flatMap(({ key }) => [remove(key), remove(keys.itemOfOver(key))]),
        onFailure: []
      })
    }
  })
})

/** Returns when something has changed in a queue, or it is time. */
const makeNews = Effect.fnUntraced(function* (keys: Keys) {
  const watch = yield* Watch
  return (queue: string, revision: Revision, millis: number | undefined) => {
    const from = (revision + 1) as Revision
    const changed = (prefix: Uint8Array) =>
      watch.changes({ span: { _tag: "Prefix", prefix }, from }).pipe(
        Stream.take(1),
        Stream.runDrain,
        Effect.catchTag("Compacted", () => Effect.void)
      )
    return Effect.raceAllFirst([
      changed(keys.places(queue)),
      changed(keys.allTaken(queue)),
      millis === undefined ? Effect.never : Effect.sleep(millis)
    ])
  }
})

/** Those of this program who want an item of one queue. One of them looks for all. */
interface Line {
  readonly turn: Semaphore.Semaphore
  waiting: number
  /** Taken, and not given to anybody yet. */
  readonly taken: Array<Taken>
}

const makeTake = Effect.fnUntraced(function* (keys: Keys, lockMillis: number) {
  const own = yield* Effect.scope
  const takeSome = yield* QueueTaking.make(keys, lockMillis)
  const giveBack = yield* makeGiveBack(keys)
  const news = yield* makeNews(keys)
  const lines = new Map<string, Line>()
  const lineOf = (queue: string) => {
    const line = lines.get(queue) ?? { turn: Semaphore.makeUnsafe(1), waiting: 0, taken: [] }
    lines.set(queue, line)
    return line
  }
  /** Returns when there is something for whoever has asked. */
  const fill = Effect.fnUntraced(function* (line: Line, { maxAttempts, name }: TakeOptions) {
    while (line.taken.length === 0) {
      const wanted = { count: line.waiting, timesMax: maxAttempts }
      const found = yield* takeSome(name, wanted, (taken) => line.taken.push(...taken))
      if (found.free.length === 0) yield* news(name, found.revision, found.millis)
    }
  })

  return Effect.fnUntraced(function* (options: TakeOptions) {
    const line = lineOf(options.name)
    const leave = Effect.suspend(() => {
      line.waiting -= 1
      const others = line.taken.splice(line.waiting)
      const interrupted = Exit.interrupt()
      return Effect.forEach(
        others,
        (taken) => Effect.forkIn(giveBack(taken, interrupted, options), own),
        { discard: true }
      )
    })
    const first = Effect.uninterruptibleMask((restore) =>
      Effect.gen(function* () {
        line.waiting += 1
        let taken: Taken | undefined
        while (taken === undefined || taken.lease.isLost()) {
          yield* restore(line.turn.withPermit(fill(line, options)))
          taken = line.taken.shift()
        }
        const found = taken
        yield* Effect.addFinalizer((exit) => giveBack(found, exit, options))
        return found
      }).pipe(Effect.ensuring(leave))
    )
    return yield* first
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

export const layer = (
  options: Options = {}
): Layer.Layer<PersistedQueue.PersistedQueueStore, never, KvStore | Leases | Watch> =>
  Layer.fresh(Layer.effect(PersistedQueue.PersistedQueueStore, make(options)))
