/**
 * Reads the stored requests and replies of an Effect cluster.
 *
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type { EntityAddress } from "effect/cluster/EntityAddress"
import type * as Reply from "effect/cluster/Reply"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Parts } from "./MessageParts.ts"
import * as MessagePieces from "./MessagePieces.ts"
import type { Keys, Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import { decodeJson, entriesOf, textOf, valuesOf } from "./Records.ts"
import * as Writes from "./Writes.ts"

type Value = Writes.Found | undefined

/** The maximum number of concurrent reads. */
export const concurrency = 64

export const isAfter = (replyId: string, ackEntry: Value): boolean =>
  ackEntry === undefined || BigInt(replyId) > BigInt(textOf(ackEntry.value))

export const chunkOf = Effect.fnUntraced(function* (
  parts: Parts,
  id: string,
  lastChunkEntry: Value
) {
  if (lastChunkEntry === undefined) return undefined
  const key = parts.keys.chunk(id, textOf(lastChunkEntry.value))
  const chunk = yield* parts.get(key)
  return chunk && (yield* MessagePieces.read(parts, id, { ...chunk, key }))
})

const chunksOf = Effect.fnUntraced(function* (parts: Parts, id: string, isNew: boolean) {
  const { get, keys, store } = parts
  const ackEntry = isNew ? yield* get(keys.acked(id)) : undefined
  const next = ackEntry ? BigInt(textOf(ackEntry.value)) + 1n : 0n
  // Keys with negative ids do not sort in id order. If the id is negative, read all chunks.
  const from = next > 0n ? keys.chunk(id, String(next)) : keys.chunks(id)
  const { entries } = yield* entriesOf(store, { _tag: "Between", from, until: keys.chunksEnd(id) })
  return MessageRecords.sortById(
    entries.filter(({ key }) => isAfter(MessageRecords.idIn(key), ackEntry))
  )
})

/**
 * The two keys that can hold a request's exit (its final reply). Earlier releases of Sealog do not read
 * `largeExit`, so they may store a second exit under `exit`. If both keys exist, `largeExit` is used.
 */
const exitKeys = (keys: Keys, id: string) => [keys.largeExit(id), keys.exit(id)]
const exitsIn = (keys: Keys, id: string, values: ReadonlyArray<Value>) =>
  exitKeys(keys, id).flatMap((key, at) => (values[at] ? [{ ...values[at], key }] : []))

/**
 * Returns the request's stored exits. Also returns conditions that make a transaction fail if the exits
 * have changed since this read.
 */
export const exitsOf = Effect.fnUntraced(function* ({ get, keys }: Parts, id: string) {
  const values = yield* Effect.forEach(exitKeys(keys, id), get, { concurrency })
  const compares = exitKeys(keys, id).flatMap((key, at) => Writes.unchanged(key, values[at]))
  return { exits: exitsIn(keys, id, values), compares }
})

/** Returns the last stored reply. */
export const lastReplyOf = Effect.fnUntraced(function* (parts: Parts, id: string) {
  const [exit] = (yield* exitsOf(parts, id)).exits
  if (exit !== undefined) return yield* MessagePieces.read(parts, id, exit)
  return yield* chunkOf(parts, id, yield* parts.get(parts.keys.lastChunk(id)))
})

/** Returns the replies in the order of `ids`. With `isNew`, omits acknowledged chunks. */
export const repliesOf = Effect.fnUntraced(function* (
  parts: Parts,
  ids: ReadonlyArray<string>,
  isNew: boolean
) {
  const { keys, store } = parts
  const replyKeys = ids.flatMap((id) => [...exitKeys(keys, id), keys.lastChunk(id)])
  const values = yield* valuesOf(store, replyKeys)
  const replies: Array<Reply.Encoded> = []
  for (const [at, id] of ids.entries()) {
    const [large, small, lastChunkEntry] = values.slice(3 * at, 3 * at + 3)
    const chunks = lastChunkEntry === undefined ? [] : yield* chunksOf(parts, id, isNew)
    for (const record of [...chunks, ...exitsIn(keys, id, [large, small]).slice(0, 1)]) {
      const reply = yield* MessagePieces.read(parts, id, record)
      if (reply === undefined) break
      replies.push(reply)
    }
  }
  return replies
})

/** Reads a request by its id. */
export const requestOf = ({ get, keys }: Parts, id: string) =>
  Effect.map(get(keys.request(id)), (entry) => entry && decodeJson<Request>(entry))

/**
 * Returns the key of a request's pending record. Earlier releases used a different key if the request id was
 * negative. If that old key exists in the store, this function returns the old key.
 */
export const pendingKeyOf = Effect.fnUntraced(function* ({ get, keys }: Parts, request: Request) {
  const [key, earlierKey] = keys.everyPending(request.envelope.requestId, request.deliverAt)
  return earlierKey && (yield* get(earlierKey)) ? earlierKey : key!
})

export const requestIdOf = Effect.fnUntraced(function* ({ get, keys }: Parts, primaryKey: string) {
  const entry = Option.fromUndefinedOr(yield* get(keys.primary(primaryKey)))
  return Option.map(entry, ({ value }) => Snowflake.Snowflake(textOf(value)))
})

/** Reads the requests that were sent to an entity. Only newer versions of `effect` call this method. */
export const requestsForAddress = Effect.fnUntraced(function* (
  { keys, store }: Parts,
  { address, tag }: { readonly address: EntityAddress; readonly tag: string }
) {
  const index = yield* entriesOf(store, { _tag: "Prefix", prefix: keys.allOfEntity(address) })
  const ids = MessageRecords.sortById(index.entries)
    .filter(({ value }) => textOf(value) === tag)
    .map(({ key }) => MessageRecords.idIn(key))
  const requests = yield* valuesOf(store, ids.map(keys.request), index.revision)
  return requests.flatMap((request) =>
    request === undefined ? [] : [decodeJson<Request>(request).envelope]
  )
})
