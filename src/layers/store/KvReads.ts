/**
 * Serves the key-value reads that may be slow or large (SPEC §7, §9). These reads run in short time slices,
 * so that they do not block the thread. A read starts only when there is enough memory for its answer.
 *
 * All rows of a page are read from the same state. A linearizable read waits until this node has applied the
 * log up to the read index. A read that would see an overdue key has that key deleted first (SPEC §28).
 * Proof: `test/contracts/KvStore.ts`, `test/layers/server/rpc/ResponseBudget.test.ts`,
 * `test/e2e/LargeReads.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import {
  forQueries,
  type PageQuery,
  type StoredPage,
  storedPage
} from "../../domain/replication/apply/SealedValueStore.ts"
import type { LeaderNotReady } from "../../domain/replication/engine/Errors.ts"
import * as CopyCheck from "../../domain/replication/snapshot/CopyCheck.ts"
import * as Salvage from "../../domain/replication/snapshot/Salvage.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as KvFrame from "../../domain/server/api/KvFrame.ts"
import type { PayloadOf } from "../../domain/server/api/Operations.ts"
import * as Expiry from "../../domain/store/expiry/Expiry.ts"
import * as Command from "../../domain/store/kv/Command.ts"
import { ValueCorrupted } from "../../domain/store/kv/Errors.ts"
import * as KvResult from "../../domain/store/kv/Result.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import * as Txn from "../../domain/store/kv/Txn.ts"
import type { Lifetime } from "../../domain/store/kv/Value.ts"
import type { KeyedValue, StoredValue } from "../../domain/store/machine/ValueStore.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Boot } from "../../services/node/Boot.ts"
import type { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import { ForwardedRequest } from "../../services/server/ForwardedRequest.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { awaitsSweep, KeyExpiry } from "../../services/store/KeyExpiry.ts"
import type { RangeOptions, RangePage, ReadOptions, Room } from "../../services/store/KvStore.ts"
import * as SharedTimeSlice from "../base/runtime/SharedTimeSlice.ts"
import * as OverdueSpan from "./OverdueSpan.ts"
import * as RangeCache from "./RangeCache.ts"
import * as RangeView from "./RangeView.ts"
import type * as ReplicaLive from "./ReplicaLive.ts"

/** How many rows to decode between checks of the clock. Decoding a row takes a few microseconds. */
const rowsPerClockCheck = 16
/** A page can meet further overdue keys if its other keys are deleted while it waits. */
const pageAttemptsMax = 8
const unlimited = { limit: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY }

type Reader = Pick<Effect.Success<typeof ReplicaLive.make>, "caughtUp" | "view">

type Applied = AppliedState["Service"]

type Freshness = Pick<ReadOptions, "atLeast" | "stale">

/** Only the RPC has this option, for an export that finds no leader. */
type RangeRequest = RangeOptions & Pick<PayloadOf<"KvRange">, "acceptsOverdue">

export const make = Effect.fnUntraced(function* ({ caughtUp, view }: Reader) {
  const mark = yield* DamageMark
  const { clear, cutoffMillis, refusalOf } = yield* KeyExpiry
  const thread = yield* SharedTimeSlice.make
  const readPage = yield* makeReadPage(view, thread)
  const clearSpan = yield* OverdueSpan.make(view, thread)

  /** Returns when this node has applied everything that the reader must see. */
  const ready = ({ atLeast, stale }: Freshness) => {
    if (stale === true) return Effect.void
    if (atLeast === undefined) return caughtUp
    const revision = view((applied) => applied.revision)
    return Effect.flatMap(revision, (appliedRevision) =>
      appliedRevision >= atLeast ? Effect.void : caughtUp
    )
  }
  /** Reads the applied state as it is now, unless one of the keys is overdue. */
  const readNow = <A>(keys: () => ReadonlyArray<Uint8Array>, read: (applied: Applied) => A) =>
    view((applied) => {
      const refusal = refusalOf(keys)
      return refusal === undefined ? Result.succeed(read(applied)) : Result.fail(refusal)
    }).pipe(Effect.flatMap(Effect.fromResult))
  /** Delays the refusal of a read until its overdue keys are deleted, so that the first retry succeeds. */
  const clearing = <A, E>(
    keys: () => ReadonlyArray<Uint8Array>,
    read: Effect.Effect<A, E>,
    room?: Room
  ) =>
    Effect.catch(read, (error): Effect.Effect<A, E | LeaderNotReady> => {
      if (!FailureMeaning.isOfExpiry(error)) return Effect.fail(error)
      // A retry of the read reserves its memory again.
      room?.settle(0)
      return Effect.andThen(clear(keys()), Effect.fail(error))
    })
  /** Runs a read-only transaction in a time slice (`SharedTimeSlice`). */
  const txn = Effect.fnUntraced(function* (query: Txn.Txn, options: ReadOptions) {
    const { room } = options
    const keys = () => Expiry.keysSeenBy(query)
    const read = thread.run(() => readNow(keys, (applied) => resultOf(applied, query)))
    yield* ready(options)
    if (room !== undefined) yield* room.take(Txn.answerBytesMax(query))
    const result = yield* clearing(keys, read, room)
    room?.settle(KvResult.bytesOf(result))
    return result
  })
  const get = Effect.fnUntraced(function* (key: Uint8Array, options: ReadOptions = {}) {
    const { room, withExpiry } = options
    const keys = () => [key]
    const read = readNow(keys, (applied): StoredValue | undefined => {
      const result = resultOf(applied, { _tag: "Get", key })
      if (result._tag !== "Found") return undefined
      return withExpiry === true
        ? withLifetime(result.found, applied.lifetimeOf(key))
        : result.found
    })
    if (options.stale !== true) yield* ready(options)
    if (room === undefined) return yield* clearing(keys, read)
    yield* room.take(Limits.valueBytesMax)
    const stored = yield* clearing(
      keys,
      thread.run(() => read),
      room
    )
    room.settle(stored?.value.length ?? 0)
    return stored
  })
  const range = Effect.fnUntraced(function* (options: RangeRequest) {
    const { room } = options
    const listsOverdue = options.acceptsOverdue && options.stale && options.withExpiry
    if (options.stale !== true) yield* ready(options)
    // A key that becomes overdue later does not count, or a steady writer could hold the range for ever.
    const cutoff = listsOverdue ? undefined : yield* view(cutoffMillis)
    // No entry can remove a key from a view.
    if (cutoff !== undefined && options.viewId !== undefined && options.continuation === undefined)
      yield* clearSpan({ ...Span.boundsOf(options.span, undefined), ...unlimited }, cutoff)
    for (let attempt = 0; attempt < pageAttemptsMax; attempt++) {
      if (room !== undefined) yield* room.take(Limits.answerBytesMax)
      const read = yield* readPage(options, cutoff)
      if ("entries" in read) {
        room?.settle(
          read.entries.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0)
        )
        return read
      }
      room?.settle(0)
      yield* clearSpan(read, cutoff!)
    }
    return yield* awaitsSweep
  })
  /**
   * Reads many keys. Once the answer is full, the remaining keys are skipped, and the client requests them
   * again. If the memory for the largest answer is not free, the answer is short: it has room for one value.
   * Otherwise a few small gets would wait as long as a range.
   */
  const getAll = Effect.fnUntraced(function* (
    keys: ReadonlyArray<Uint8Array>,
    { room, withExpiry, ...freshness }: ReadOptions
  ) {
    if (freshness.stale !== true) yield* ready(freshness)
    const bytesMax = Math.min(keys.length * Limits.valueBytesMax, KvFrame.resultBytesMax)
    const isTaken = room?.takeNow?.(bytesMax)
    const isShort = isTaken === false
    if (room !== undefined && !isTaken) yield* room.take(isShort ? Limits.valueBytesMax : bytesMax)
    const gets = new FrameGets(keys, isShort)
    while (!gets.isComplete) {
      yield* thread.run((isOver) =>
        view((applied) =>
          gets.readSome(
            (key) => refusalOf(() => [key]) ?? readOne(applied, key, withExpiry),
            isOver
          )
        )
      )
    }
    // After damage, the room stays reserved for the values that another member returns.
    if (gets.answers.some((answer) => answer instanceof ValueCorrupted)) mark.set("read")
    else room?.settle(gets.bytes)
    return gets.answers
  })
  return { get, txn, range, getAll }
})

const resultOf = (applied: Applied, query: Command.Command): KvResult.KvResult =>
  Result.getOrThrow(KvResult.decode(applied.read(Command.encode(query))))

/** Builds the read of a page. If the page holds an overdue key, the result is its query. */
const makeReadPage = Effect.fnUntraced(function* (
  view: Reader["view"],
  thread: Effect.Success<typeof SharedTimeSlice.make>
) {
  const salvage = yield* makeSalvage
  const views = yield* RangeView.make
  const readCached = yield* RangeCache.make
  /**
   * Lets only one range read build its page at a time. Interleaving them would use more memory and save no
   * time.
   */
  const pageTurn = yield* Semaphore.make(1)

  /**
   * Reads one page of a range. Its rows are fetched in one step, so they all come from the same state. They
   * are then decoded and decrypted in short time slices, so that other work can run.
   */
  const page = Effect.fnUntraced(function* (options: RangeOptions, cutoff?: number) {
    const { continuation, keysOnly, limit, skipsDamaged, span, viewId, withExpiry } = options
    const reverse = options.reverse === true
    const bytesMax = Limits.answerBytesMax
    const query = { ...Span.boundsOf(span, continuation, reverse), limit, bytesMax, reverse }
    // An export names a view. If it meets damage, its node asks another member without one.
    const isCached =
      viewId === undefined && continuation === undefined && !(yield* ForwardedRequest)
    const stored = yield* thread.run(() =>
      view((applied): SalvagedPage | PageQuery => {
        const fromView = views.readRows(viewId, query)
        if (fromView !== undefined) return fromView
        const current =
          skipsDamaged === true && !reverse
            ? salvage(applied, { ...query, after: continuation })
            : isCached
              ? readCached(applied, query, keysOnly === true)
              : applied.readRows(query)
        const hasOverdue =
          cutoff !== undefined &&
          current.rows.some(({ header }) => OverdueSpan.isOverdue(header, cutoff))
        return hasOverdue ? query : current
      })
    )
    if (!("rows" in stored)) return stored
    const source = keysOnly === true ? withoutValues(stored) : stored
    const entries: Array<KeyedValue> = []
    while (entries.length < stored.rows.length) {
      yield* thread.run((isOver) => view(() => openSome(source, entries, isOver)))
    }
    const result: RangePage = {
      ...pageOf(stored, withExpiry === true ? addLifetimes(stored, entries) : entries),
      ...(stored.lost !== undefined && { lost: stored.lost }),
      ...(reverse && { isReversed: true })
    }
    return result
  })
  /** Opens a view for the first page, and closes it after the last. A range of one page needs no view. */
  const pageOfView = Effect.fnUntraced(function* (
    options: RangeOptions,
    viewId: string,
    read: ReturnType<typeof page>
  ) {
    const withoutView = Effect.andThen(views.close(viewId), read)
    if (options.skipsDamaged === true) return yield* withoutView
    if (options.continuation === undefined) {
      const first = yield* withoutView
      if (!("continuation" in first && (yield* views.open(viewId, options.span)))) return first
    }
    // A damaged row may have been overwritten since the view was opened.
    const result = yield* Effect.catchTag(read, "ValueCorrupted", () => withoutView)
    if (!("continuation" in result)) yield* views.close(viewId)
    return result
  })
  return (options: RangeOptions, cutoff: number | undefined) => {
    const read = pageTurn.withPermit(page(options, cutoff))
    return options.viewId === undefined ? read : pageOfView(options, options.viewId, read)
  }
})

type SalvagedPage = StoredPage & Pick<RangePage, "lost">

/** Builds the read of a page that skips damaged rows. */
const makeSalvage = Effect.gen(function* () {
  const { groupId } = yield* Boot
  const keystore = yield* Keystore
  const sidecar = yield* Sidecar
  const store = yield* StateStore
  return ({ position, revision }: Applied, query: Salvage.Query): SalvagedPage => {
    const state = { applied: { ...position, revision }, groupId, sidecar: sidecar.state() }
    const reading = CopyCheck.readingOf(state, keystore.get)
    const source = {
      reader: forQueries(store.reader),
      reading,
      hasSealedNames: store.names() !== undefined
    }
    const { lost, rows } = Salvage.page(source, "kv", query)
    const all = {
      from: new Uint8Array(),
      until: undefined,
      limit: rows.length,
      bytesMax: Limits.answerBytesMax
    }
    const page = storedPage({ get: () => undefined, range: () => rows }, reading, all)
    return { ...page, isComplete: rows.length === 0, lost }
  }
})

/** Tracks which keys of a multi-key read have been answered. Mutable. */
class FrameGets {
  readonly answers: Array<KvFrame.Answer>
  bytes = 0
  private readonly keys: ReadonlyArray<Uint8Array>
  private readonly isShort: boolean
  private next = 0

  constructor(keys: ReadonlyArray<Uint8Array>, isShort: boolean) {
    this.keys = keys
    this.isShort = isShort
    this.answers = keys.map(() => undefined)
  }

  get isComplete(): boolean {
    return this.next === this.keys.length
  }

  /** Reads the next key, and continues until `isOver` returns true or the answer is full. */
  readSome(read: (key: Uint8Array) => KvFrame.Answer, isOver: () => boolean): void {
    const bytesMax = this.isShort ? Limits.valueBytesMax : KvFrame.resultBytesMax
    do {
      const answer = read(this.keys[this.next]!)
      const bytes = this.bytesOf(answer)
      if (this.next > 0 && this.bytes + bytes > bytesMax) {
        this.next = this.keys.length
        return
      }
      this.answers[this.next] = answer
      this.bytes += bytes
      this.next += 1
    } while (!this.isComplete && (this.next % rowsPerClockCheck !== 0 || !isOver()))
  }

  private bytesOf(answer: KvFrame.Answer): number {
    if (answer instanceof Uint8Array) return answer.length
    // Another member's copy replaces a damaged value, and `OtherCopies` knows only the full limit.
    return this.isShort && answer instanceof ValueCorrupted ? Limits.valueBytesMax : 0
  }
}

/** Reads one of the keys of a multi-key read. If the value is damaged, only this key gets an error. */
function readOne(applied: Applied, key: Uint8Array, withExpiry = false): KvFrame.Answer {
  try {
    const result = applied.read(Command.encode({ _tag: "Get", key }))
    return withExpiry ? KvFrame.withLifetime(result, applied.lifetimeOf(key)) : result
  } catch (error) {
    if (error instanceof ValueCorrupted) return error
    throw error
  }
}

const noValue = new Uint8Array()

/** Drops each value after opening it. Opening a value is what detects its damage. */
const withoutValues = (page: StoredPage): StoredPage => ({
  ...page,
  open: (row) => ({ ...page.open(row), value: noValue })
})

/** Decodes and decrypts the next row, and continues with further rows until `isOver` returns true. */
function openSome(
  { open, rows }: StoredPage,
  entries: Array<KeyedValue>,
  isOver: () => boolean
): void {
  do entries.push(open(rows[entries.length]!))
  while (entries.length < rows.length && (entries.length % rowsPerClockCheck !== 0 || !isOver()))
}

const withLifetime = <A extends StoredValue>(stored: A, { expiresAt, lease }: Lifetime): A => ({
  ...stored,
  lease: lease ?? null,
  ...(expiresAt !== undefined && { expiresAt })
})

const addLifetimes = (
  { rows }: StoredPage,
  entries: ReadonlyArray<KeyedValue>
): Array<KeyedValue> => entries.map((entry, at) => withLifetime(entry, rows[at]!.header))

function pageOf(
  { isComplete, revision }: StoredPage,
  entries: ReadonlyArray<KeyedValue>
): RangePage {
  if (isComplete) return { entries, revision }
  const last = entries.at(-1)
  invariant(last !== undefined, "only the last page may be empty")
  return { entries, revision, continuation: last.key }
}
