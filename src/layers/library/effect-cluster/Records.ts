/**
 * Shared helpers for the storage layers of an Effect cluster: encodings, reads, retries and errors.
 *
 * Proof: `test/layers/library/effect-cluster/Records.test.ts`,
 * `test/layers/library/effect-cluster/QueueTaking.test.ts`.
 */
import { createHash } from "node:crypto"
import * as Arr from "effect/Array"
import { PersistenceError } from "effect/cluster/ClusterError"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import type { Span } from "../../../domain/store/kv/Span.ts"
import type { Compare, Operation } from "../../../domain/store/kv/Txn.ts"
import type { KvStore } from "../../../services/store/KvStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

export type Store = KvStore["Service"]

const encoder = new TextEncoder()
const decoder = new TextDecoder()
export const bytesOf = (text: string): Uint8Array => encoder.encode(text)
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes)
export const encodeJson = (record: unknown): Uint8Array => bytesOf(JSON.stringify(record))
export const decodeJson = <A>({ value }: { readonly value: Uint8Array }): A =>
  JSON.parse(textOf(value)) as A

/** Formats a time for use in a key, padded so that keys sort by time. */
export const timeText = (millis: number): string =>
  String(Math.max(0, Math.ceil(millis))).padStart(16, "0")
/** Hashes names into a key segment that has a fixed length and no slashes. */
export const digestOf = (...names: ReadonlyArray<string>): string =>
  createHash("sha256").update(JSON.stringify(names)).digest("base64url")

export const exists = (key: Uint8Array, is = true): Compare => ({ _tag: "Exists", key, exists: is })
export const putText = (key: Uint8Array, text: string): Operation => ({
  _tag: "Put",
  key,
  value: bytesOf(text)
})
export const putJson = (key: Uint8Array, record: unknown): Operation => ({
  _tag: "Put",
  key,
  value: encodeJson(record)
})
export const remove = (key: Uint8Array): Operation => ({ _tag: "Delete", key })

/** Reads all entries of a span, page by page. Also returns the revision of the first page. */
export const entriesOf = Effect.fnUntraced(function* (
  store: Store,
  span: Span,
  { keysOnly = false } = {}
) {
  const query = { span, limit: Limits.rangeEntriesMax, keysOnly }
  let page = yield* store.range(query)
  const { revision } = page
  const entries = [...page.entries]
  while (page.continuation !== undefined) {
    page = yield* store.range({ ...query, continuation: page.continuation })
    entries.push(...page.entries)
  }
  return { entries, revision }
})

/** Splits a list into batches of at most `Limits.transactionOperationsMax` items. */
export const inLots = <A>(items: ReadonlyArray<A>): ReadonlyArray<ReadonlyArray<A>> =>
  Arr.chunksOf(items, Limits.transactionOperationsMax)

/**
 * Reads the values of many keys, in order, with as few requests as possible. `atLeast` is the revision of an
 * earlier read. The values are at least that recent.
 */
export function valuesOf(store: Store, keys: ReadonlyArray<Uint8Array>, atLeast?: Revision) {
  const readBatch = (batch: ReadonlyArray<Uint8Array>) => {
    const gets = batch.map((key) => ({ _tag: "Get", key }) as const)
    return store.txn({ compares: [], onSuccess: gets, onFailure: [], atLeast }).pipe(
      Effect.map(({ results }) =>
        results.map((result) => (result._tag === "Found" ? result.found : undefined))
      ),
      Effect.catchTag("TxnReadTooLarge", () =>
        Effect.forEach(batch, (key) => store.get(key, { atLeast }))
      )
    )
  }
  return Effect.map(Effect.forEach(inLots(keys), readBatch), (batches) => batches.flat())
}

/** The maximum number of attempts at a write, if concurrent writers keep causing conflicts. */
export const attemptsMax = 32
/** Every attempt conflicted with another writer. Nothing was written, so a retry may succeed. */
export class Contended extends ReadableError.Tagged("Contended")<{ readonly what: string }> {
  override get message(): string {
    return `cannot update ${this.what}: other processes keep changing it; try again`
  }
}

/** A message or a queue item exceeds its size limit. */
export class TooLarge extends ReadableError.Tagged("TooLarge")<{
  readonly subject: string
  readonly bytes: number
  readonly bytesMax: number
}> {
  override get message(): string {
    return `${this.subject} has ${this.bytes} bytes as JSON, and the limit is ${this.bytesMax} bytes; store the data elsewhere and pass a reference`
  }
}

/**
 * How long a call is retried after temporary refusals, counted from the first attempt. The limit is short
 * because `KvStore` already retries each call.
 */
const refusalsMillisMax = 10_000

/** Retries an idempotent call after an unknown outcome or a temporary refusal. */
export const repeated = <A, E extends { readonly _tag: string }>(
  effect: Effect.Effect<A, E>
): Effect.Effect<A, E> =>
  Effect.flatMap(RunningClock.now, (nowMillis) => {
    const deadline = nowMillis() + refusalsMillisMax
    return Effect.retry(effect, {
      while: (failure) =>
        FailureMeaning.isTemporary(failure) &&
        !FailureMeaning.isOfClosedClient(failure) &&
        (FailureMeaning.isOutcomeUnknown(failure) || nowMillis() < deadline),
      schedule: Schedule.spaced(100),
      times: attemptsMax
    })
  })

/** Wraps a failure of `KvStore` or `Leases` in Effect's `PersistenceError`. */
export const failing = <A, E>(effect: Effect.Effect<A, E>): Effect.Effect<A, PersistenceError> =>
  Effect.mapError(effect, (cause) => new PersistenceError({ cause }))
