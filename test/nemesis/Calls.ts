/**
 * The calls that clients make. Each call turns its result into an `Answer`: what it read or wrote for
 * each key, and the revision that it created or observed.
 */
import * as Effect from "effect/Effect"
import type { Client } from "../../scripts/processes/PlainClient.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import type { SessionSequence } from "../../src/domain/replication/log/Request.ts"
import type {
  KvStore,
  RangeOptions,
  RangePage,
  TxnOptions
} from "../../src/services/store/KvStore.ts"
import type * as KvModel from "../linearizability/KvModel.ts"
import type { Answer, Part } from "./History.ts"

export type PutIf = Extract<KvModel.Input, { readonly _tag: "PutIf" }>

interface Failure {
  readonly _tag: string
  readonly message: string
}

export interface Reading {
  readonly get: (key: string) => Effect.Effect<Stored | undefined, Failure>
  readonly range: (options: RangeOptions) => Effect.Effect<RangePage, Failure>
}

export interface Writing {
  readonly put: (
    key: string,
    value: string
  ) => Effect.Effect<{ readonly revision: number }, Failure>
  readonly delete: (
    key: string
  ) => Effect.Effect<{ readonly revision: number; readonly deleted: boolean }, Failure>
  readonly txn: (txn: TxnOptions) => Effect.Effect<TxnDone, Failure>
}

type TxnDone = Effect.Success<ReturnType<Client["txn"]>>

/** Wraps a store so that it takes keys and values as strings. */
export const ofStore = (store: KvStore["Service"], session?: SessionSequence) => ({
  get: (key: string | Uint8Array) => store.get(Buffer.from(key)),
  range: store.range,
  put: (key: string, value: string) => store.put(Buffer.from(key), Buffer.from(value), { session }),
  delete: (key: string) => store.delete(Buffer.from(key), { session }),
  txn: (txn: TxnOptions) => store.txn({ ...txn, session })
})

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** The fields of a get result that the history needs. */
interface Stored {
  readonly value: Uint8Array
  readonly revision: number
}

const readPart = (key: string, stored: Stored | undefined): Part => ({
  input: { _tag: "Get", key },
  output:
    stored === undefined
      ? { _tag: "NotFound" }
      : { _tag: "Found", value: textOf(stored.value), revision: stored.revision }
})

const writePart = (key: string, value: string, revision: number): Part => ({
  input: { _tag: "Put", key, value },
  output: { _tag: "Written", revision }
})

export const put = (writing: Pick<Writing, "put">, key: string, value: string) =>
  Effect.map(
    writing.put(key, value),
    ({ revision }): Answer => ({ parts: [writePart(key, value, revision)], taken: revision })
  )

export const remove = (writing: Pick<Writing, "delete">, key: string) =>
  Effect.map(writing.delete(key), ({ deleted, revision }): Answer => {
    const input: KvModel.Input = { _tag: "Delete", key }
    const parts: ReadonlyArray<Part> = [{ input, output: { _tag: "Deleted", deleted, revision } }]
    return deleted ? { parts, taken: revision } : { parts, seen: revision }
  })

export const get = (client: Pick<Reading, "get">, key: string) =>
  Effect.map(
    client.get(key),
    (stored): Answer => ({ parts: [readPart(key, stored)], seen: stored?.revision })
  )

/** Reads all of `keys` in one page. No other key may start with `prefix`. */
export const scan = (client: Pick<Reading, "range">, prefix: string, keys: ReadonlyArray<string>) =>
  Effect.map(
    client.range({ span: { _tag: "Prefix", prefix: bytesOf(prefix) }, limit: 1_000 }),
    ({ entries, revision }): Answer => {
      const byKey = new Map(entries.map((entry) => [textOf(entry.key), entry]))
      return { parts: keys.map((key) => readPart(key, byKey.get(key))), seen: revision }
    }
  )

/** Puts several keys in one transaction. */
export const putAll = (
  writing: Pick<Writing, "txn">,
  pairs: ReadonlyArray<{ readonly key: string; readonly value: string }>
) =>
  Effect.map(
    writing.txn({ compares: [], onSuccess: pairs.map(putOf), onFailure: [] }),
    ({ revision }): Answer => ({
      parts: pairs.map(({ key, value }) => writePart(key, value, revision)),
      taken: revision
    })
  )

/** Puts the key if it has the given revision (0: if it does not exist). Otherwise reads the key. */
export const putIf = (writing: Pick<Writing, "txn">, input: Omit<PutIf, "_tag">) => {
  const { revision } = input
  const key = bytesOf(input.key)
  const txn: TxnOptions = {
    compares: [
      revision === 0
        ? { _tag: "Exists", key, exists: false }
        : { _tag: "Revision", key, operator: "equal", revision: revision as Revision }
    ],
    onSuccess: [putOf(input)],
    onFailure: [getOf(input.key)]
  }
  return Effect.map(writing.txn(txn), (result): Answer => {
    const request: PutIf = { ...input, _tag: "PutIf" }
    if (result.succeeded) {
      const output: KvModel.Output = { _tag: "Written", revision: result.revision }
      return { parts: [{ input: request, output }], taken: result.revision }
    }
    const { output } = readPartIn(result, input.key)
    return { parts: [{ input: request, output }], seen: result.revision }
  })
}

/**
 * Replaces the value of a key that only this client writes. If an earlier attempt of the same call was
 * already applied, `from` is gone and the compare fails. This exposes a write that is executed twice.
 */
export const advance = (
  writing: Pick<Writing, "txn">,
  key: string,
  { from, to }: { readonly from: string | undefined; readonly to: string }
) => {
  const txn: TxnOptions = {
    compares: [
      from === undefined
        ? { _tag: "Exists", key: bytesOf(key), exists: false }
        : { _tag: "Value", key: bytesOf(key), operator: "equal", value: bytesOf(from) }
    ],
    onSuccess: [putOf({ key, value: to })],
    onFailure: [getOf(key)]
  }
  return Effect.map(writing.txn(txn), (result): Answer => {
    if (result.succeeded) {
      return { parts: [writePart(key, to, result.revision)], taken: result.revision }
    }
    const part = readPartIn(result, key)
    const actual = part.output._tag === "Found" ? part.output.value : "nothing"
    const wrong = `only this client writes ${key}, so its value must have been ${from ?? "nothing"}; it was ${actual} before the write of ${to}`
    return { parts: [part], seen: result.revision, wrong }
  })
}

const putOf = ({ key, value }: { readonly key: string; readonly value: string }) =>
  ({ _tag: "Put", key: bytesOf(key), value: bytesOf(value) }) as const
const getOf = (key: string) => ({ _tag: "Get", key: bytesOf(key) }) as const

const readPartIn = ({ results: [result] }: TxnDone, key: string): Part =>
  readPart(key, result?._tag === "Found" ? result.found : undefined)
