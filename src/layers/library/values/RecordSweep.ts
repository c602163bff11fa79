/**
 * Removes the expired records under a prefix, even if the process that wrote them no longer runs.
 *
 * The sweep does not remove a value that it cannot decode, or a record that changed after the sweep read it.
 *
 * Records do not expire through leases, because many records could use up the leases that locks need.
 * Proof: `test/layers/library/values/ExpiringRecords.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Backoff from "../../../domain/Backoff.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as FailureLog from "./FailureLog.ts"

/** A record stays this long after it expires, because a process with a slower clock may still need it. */
const graceMillis = 60_000
const pauses: Backoff.Pauses = { min: 60_000, max: 60 * 60_000 }
const pauseMillisPerRecord = 10

/** Returns the time at which a stored record expires, or `undefined` if the bytes are not a record. */
type ExpiryOf = (value: Uint8Array) => number | undefined

/**
 * Sweeps repeatedly. The first sweep starts at once, so that short-lived programs clean up too. The pause
 * after a sweep grows with the number of remaining records, and doubles for as long as there is no record.
 */
export const run = Effect.fnUntraced(function* (prefix: Uint8Array, expiryOf: ExpiryOf) {
  const logFailures = yield* FailureLog.make
  let emptyCount = 0
  while (true) {
    const { isEmpty, keptCount } = yield* logFailures(
      "remove expired records",
      sweep(prefix, expiryOf)
    ).pipe(Effect.orElseSucceed(() => ({ isEmpty: false, keptCount: 0 })))
    emptyCount = isEmpty ? emptyCount + 1 : 0
    const idleMillis = Backoff.millis(Math.max(0, emptyCount - 1), pauses)
    yield* Effect.sleep(Math.min(idleMillis + keptCount * pauseMillisPerRecord, pauses.max))
  }
})

/** Like {@link removePage}, for the records from the key `from` on. */
export const removeNear = Effect.fnUntraced(function* (
  bounds: { readonly prefix: Uint8Array; readonly from: Uint8Array },
  expiryOf: ExpiryOf
) {
  yield* removePage(bounds, (value, nowMillis) => isDue(expiryOf(value), nowMillis))
})

/**
 * Removes the due entries among the first keys within `bounds`, and returns whether more keys follow.
 *
 * A sweep begins at the lowest key, and a short-lived program may never get past the live keys there. So a
 * program also cleans the page that starts at the first key that it writes.
 */
export const removePage = Effect.fnUntraced(function* (
  bounds: Span.Bounds,
  isDueAt: (value: Uint8Array, nowMillis: number) => boolean
) {
  const store = yield* KvStore
  const page = yield* store.range({ span: Span.of(bounds), limit: Limits.transactionOperationsMax })
  const nowMillis = yield* Clock.currentTimeMillis
  yield* removeUnchanged(
    store,
    page.entries.filter(({ value }) => isDueAt(value, nowMillis))
  )
  return page.continuation !== undefined
})

export const unchanged = ({ key, revision }: KeyedValue) =>
  ({ _tag: "Revision", key, operator: "equal", revision }) as const

const isDue = (expiresAtMillis: number | undefined, nowMillis: number): boolean =>
  expiresAtMillis !== undefined && expiresAtMillis <= nowMillis - graceMillis

/** Removes the expired records once. `keptCount` is the number of keys that were not due for removal. */
const sweep = Effect.fnUntraced(function* (prefix: Uint8Array, expiryOf: ExpiryOf) {
  const store = yield* KvStore
  const query = {
    span: { _tag: "Prefix", prefix },
    limit: Limits.transactionOperationsMax
  } as const
  let keptCount = 0
  let isEmpty = true
  let continuation: Uint8Array | undefined
  do {
    const page = yield* store.range({ ...query, continuation })
    const nowMillis = yield* Clock.currentTimeMillis
    const due = page.entries.filter(({ value }) => isDue(expiryOf(value), nowMillis))
    yield* removeUnchanged(store, due)
    keptCount += page.entries.length - due.length
    isEmpty &&= page.entries.length === 0
    continuation = page.continuation
  } while (continuation !== undefined)
  return { isEmpty, keptCount }
})

/**
 * Deletes the entries in one transaction. If any entry has changed since it was read, the transaction deletes
 * nothing. The function then tries once more, with only the unchanged entries.
 */
const removeUnchanged = Effect.fnUntraced(function* (
  store: KvStore["Service"],
  entries: ReadonlyArray<KeyedValue>
) {
  let remaining = entries
  for (let attempt = 0; attempt < 2 && remaining.length > 0; attempt++) {
    const { results, succeeded } = yield* store.txn({
      compares: remaining.map(unchanged),
      onSuccess: remaining.map(({ key }) => ({ _tag: "Delete", key })),
      onFailure: remaining.map(({ key }) => ({ _tag: "Get", key }))
    })
    if (succeeded) return
    remaining = remaining.filter(({ revision }, at) => {
      const current = results[at]
      return current?._tag === "Found" && current.found.revision === revision
    })
  }
})
