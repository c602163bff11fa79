/**
 * Compares one page of a snapshot with the running store, and writes the keys that may come back (SPEC §16).
 *
 * A key that is newer than the run's start is skipped, and every put runs under a compare of the revision
 * that was read. So a concurrent put wins. Nothing is deleted.
 * Proof: `test/layers/node/restore/KvRestore.test.ts`, `KvRestoreModel.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as KeyDifference from "../../../domain/replication/snapshot/KeyDifference.ts"
import * as Failure from "../../../domain/server/api/Failure.ts"
import { keyText } from "../../../domain/storage/Changes.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import type { KvStore, RangePage } from "../../../services/store/KvStore.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import type * as SnapshotKeys from "./SnapshotKeys.ts"

type Store = KvStore["Service"]
type Finding = KeyDifference.KeyDifference

export interface Options {
  readonly store: Store
  /** The store's revision at the start of a run that overwrites. Any other run replaces no key. */
  readonly overwritesThrough: Revision | undefined
  readonly dryRun: boolean
  /** Receives each key once, in order, after the key's write has ended. Includes the keys that are `same`. */
  readonly report: (findings: ReadonlyArray<Finding>) => Effect.Effect<void>
  /** Replaces `report` if the writes are interrupted. The keys of unanswered writes are then `unknown`. */
  readonly onInterrupt: Options["report"]
}

/** A key to write, with the revision that the store's key must still have. */
interface Write {
  readonly saved: KeyedValue
  readonly revision: Revision | undefined
}

type WriteFailure = Effect.Error<ReturnType<NonNullable<Store["txnExpiring"]> | Store["get"]>>

const transactionBytesMax = Limits.mebibyte

/** The transactions of a page are sent together, so these limits also bound the writes in flight. */
export const limits: SnapshotKeys.Options<never>["limits"] = {
  rowsMax: 8 * Limits.transactionOperationsMax,
  bytesMax: 8 * transactionBytesMax
}

/** One read covers a page, even if the store has gained as many keys again. */
const liveEntriesMax = 2 * limits.rowsMax

/** The store may have gained any number of keys, so its part of the span is read in pages too. */
export const restore = Effect.fnUntraced(function* (
  { rows, span }: SnapshotKeys.Page,
  options: Options
) {
  let remaining = rows
  let continuation: Uint8Array | undefined
  do {
    const query = { span, continuation, limit: liveEntriesMax, withExpiry: true }
    const live: RangePage = yield* options.store.range(query)
    const last = live.continuation
    const covered = remaining.filter(({ key }) => !last || Buffer.compare(key, last) <= 0)
    yield* restoreRows(covered, live.entries, options)
    remaining = remaining.slice(covered.length)
    continuation = last
  } while (continuation !== undefined)
})

/** `rows` and `entries` cover the same range of keys. */
const restoreRows = Effect.fnUntraced(function* (
  rows: ReadonlyArray<SnapshotKeys.Row>,
  entries: ReadonlyArray<KeyedValue>,
  { dryRun, onInterrupt, overwritesThrough, report, store }: Options
) {
  const nowMillis = yield* Clock.currentTimeMillis
  const unmatched = new Map(entries.map((entry) => [keyText(entry.key), entry]))
  const findings: Array<Finding> = []
  const writes: Array<Write> = []
  for (const { key, saved } of rows) {
    const name = keyText(key)
    const live = unmatched.get(name)
    unmatched.delete(name)
    const state = KeyDifference.stateOf(saved, live, nowMillis)
    const revision = live?.revision
    if (state === "changed" && overwritesThrough !== undefined) {
      if (revision! > overwritesThrough) findings.push({ state: "conflict", key, revision })
      else writes.push({ saved: saved!, revision })
    } else if (state === "missing" && !dryRun) writes.push({ saved: saved!, revision })
    else findings.push({ state, key, revision })
  }
  for (const { key, revision } of unmatched.values())
    findings.push({ state: "added", key, revision })
  const sorted = () => findings.sort((a, b) => Buffer.compare(a.key, b.key))
  // A failure interrupts no other transaction, so that `findings` names every key that may have been written.
  const outcomes = yield* Effect.forEach(
    transactionsOf(writes),
    (transaction) => Effect.result(write(store, transaction, findings)),
    { concurrency: "unbounded" }
  ).pipe(Effect.onInterrupt(() => onInterrupt(sorted())))
  yield* report(sorted())
  const failures = outcomes.filter(Result.isFailure).map(({ failure }) => failure)
  // The caller must not read "not applied" while the outcome of another write is unknown.
  if (failures.length > 0) return yield* failures.find(Failure.isOpen) ?? failures[0]!
})

/** A write that exceeds `transactionBytesMax` gets a transaction of its own. */
function transactionsOf(writes: ReadonlyArray<Write>): ReadonlyArray<ReadonlyArray<Write>> {
  const transactions: Array<Array<Write>> = []
  let bytes = 0
  for (const next of writes) {
    const nextBytes = next.saved.key.length + next.saved.value.length
    const last = transactions.at(-1)
    bytes += nextBytes
    if (last && last.length < Limits.transactionOperationsMax && bytes <= transactionBytesMax) {
      last.push(next)
    } else {
      transactions.push([next])
      bytes = nextBytes
    }
  }
  return transactions
}

/** Adds the outcome of each write to `findings`. After a failed compare, it tries each half by itself. */
const write = Effect.fnUntraced(function* (
  store: Store,
  writes: ReadonlyArray<Write>,
  findings: Array<Finding>
): Effect.fn.Return<void, WriteFailure> {
  if (writes.length === 0) return
  const noteUnknown = Effect.sync(() => {
    for (const { revision, saved } of writes)
      findings.push({ state: "unknown", key: saved.key, revision })
  })
  const result = yield* putAll(store, writes).pipe(
    Effect.tapError((failure) => (Failure.isOpen(failure) ? noteUnknown : Effect.void)),
    Effect.onInterrupt(() => noteUnknown)
  )
  if (result.succeeded) {
    for (const { revision, saved } of writes) {
      const state = revision === undefined ? "restored" : "replaced"
      findings.push({ state, key: saved.key, revision: result.revision })
    }
  } else if (writes.length > 1) {
    const half = writes.length >> 1
    yield* write(store, writes.slice(0, half), findings)
    yield* write(store, writes.slice(half), findings)
  } else {
    const { saved } = writes[0]!
    const live = yield* store.get(saved.key, { withExpiry: true })
    // The other writer may be a second restore.
    const state = KeyDifference.isSame(saved, live) ? "same" : "conflict"
    findings.push({ state, key: saved.key, revision: live?.revision })
  }
})

const putAll = (store: Store, writes: ReadonlyArray<Write>) =>
  ExpiringWrites.txn(store, {
    compares: writes.map(({ revision, saved: { key } }) =>
      revision === undefined
        ? { _tag: "Exists", key, exists: false }
        : { _tag: "Revision", key, operator: "equal", revision }
    ),
    onSuccess: writes.map(({ saved: { expiresAt, key, value } }) =>
      ExpiringWrites.putOf(key, value, { expiresAt })
    ),
    onFailure: []
  })
