/**
 * Changes the stored requests of an Effect cluster: acknowledges, interrupts, reopens and removes them.
 *
 * A stored request is either pending or answered. `MessageRepair` keeps that rule after a restore of keys.
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type { EntityAddress } from "effect/cluster/EntityAddress"
import type * as MessageStorage from "effect/cluster/MessageStorage"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Limits from "../../../domain/Limits.ts"
import type { Compare } from "../../../domain/store/kv/Txn.ts"
import type { Parts } from "./MessageParts.ts"
import { exitsOf, pendingKeyOf, requestOf } from "./MessageReads.ts"
import type { Control, Exit, Pending, Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import {
  attemptsMax,
  Contended,
  decodeJson,
  entriesOf,
  exists,
  putJson,
  putText,
  remove,
  textOf
} from "./Records.ts"
import * as Writes from "./Writes.ts"

type Encoded = MessageStorage.Encoded

/** Repeats `attempt` while it returns `undefined`, which signals a conflict with another writer. */
export const untilDone = <A, E>(attempt: Effect.Effect<{ readonly done: A } | undefined, E>) =>
  Effect.gen(function* () {
    for (let count = 0; count < attemptsMax; count++) {
      const answer = yield* attempt
      if (answer !== undefined) return answer.done
    }
    return yield* new Contended({ what: "a message" })
  })

/** Finds the pending record of a request. Returns `undefined` if the request does not exist. */
export const placeOf = Effect.fnUntraced(function* (parts: Parts, id: string) {
  const place = parts.claims.placeOf(id)
  if (place !== undefined) return place
  const request = yield* requestOf(parts, id)
  if (request === undefined) return undefined
  return { key: yield* pendingKeyOf(parts, request), pending: MessageRecords.pendingOf(request) }
})

/**
 * Stores a control message: an interrupt or an acknowledgement. The control message is queued for delivery
 * only if its request is still pending.
 */
export const saveControl = Effect.fnUntraced(function* (parts: Parts, control: Control) {
  const { get, keys, write } = parts
  const { requestId } = control
  const place = yield* placeOf(parts, requestId)
  if (place === undefined) return { done: undefined }
  const { key } = place
  const entry = yield* get(key)
  const ackOperations =
    control._tag === "AckChunk" ? [putText(keys.acked(requestId), control.replyId)] : []
  const compares = [exists(keys.request(requestId)), ...Writes.unchanged(key, entry)]
  if (entry === undefined) {
    const isStored = yield* write({ compares, operations: ackOperations })
    return isStored || (yield* requestOf(parts, requestId)) === undefined
      ? { done: undefined }
      : undefined
  }
  const pending = decodeJson<Pending>(entry)
  // A new acknowledgement replaces older acknowledgements. A message that is saved twice is kept once.
  const otherControls = pending.controls.filter(
    ({ _tag, id }) => id !== control.id && (_tag !== "AckChunk" || control._tag !== "AckChunk")
  )
  const next: Pending = { ...pending, controls: [...otherControls, control] }
  const isDone = yield* write({
    compares,
    operations: [putJson(key, next), ...ackOperations]
  })
  return isDone ? { done: undefined } : undefined
}, untilDone)

type Exits = Effect.Success<ReturnType<typeof exitsOf>>

/**
 * Removes a request's stream chunks, and the pieces into which its large replies were split. The removal
 * runs page by page, and stops if a condition in `compares` fails. Keys that match `isSpared` are kept and
 * returned.
 */
const removeChunks = Effect.fnUntraced(function* (
  { keys, store, write }: Parts,
  id: string,
  compares: ReadonlyArray<Compare>,
  isSpared: (key: Uint8Array) => boolean = () => false
) {
  const query = { span: { _tag: "Prefix", prefix: keys.chunks(id) }, limit: removalsMax } as const
  const sparedKeys: Array<Uint8Array> = []
  let continuation: Uint8Array | undefined
  do {
    const page = yield* store.range({ ...query, continuation, keysOnly: true })
    const pageKeys = page.entries.map(({ key }) => key)
    sparedKeys.push(...pageKeys.filter(isSpared))
    const operations = pageKeys.filter((key) => !isSpared(key)).map(remove)
    if (operations.length > 0 && !(yield* write({ compares, operations }))) break
    continuation = page.continuation
  } while (continuation !== undefined)
  return sparedKeys
})

/**
 * Removes a request's stream chunks immediately. Returns the operations that remove the final reply (exit)
 * and its pieces, for the caller to commit.
 */
export const prepareReplyRemoval = Effect.fnUntraced(function* (
  parts: Parts,
  { envelope }: Request,
  { compares, exits }: Exits
) {
  const { keys } = parts
  const id = envelope.requestId
  const exitPrefix = textOf(keys.largeExit(id))
  const exitKeys = yield* removeChunks(parts, id, compares, (key) =>
    textOf(key).startsWith(exitPrefix)
  )
  const replyIds = new Set(exits.map((exit) => decodeJson<Exit>(exit).id))
  const doneKeys = [...replyIds].map((replyId) =>
    keys.done(envelope.address.entityType, replyId, id)
  )
  return [...exitKeys, ...doneKeys, keys.exit(id), keys.lastChunk(id), keys.acked(id)].map(remove)
})

/** Removes the replies to a request, so that the request is processed again. */
export const reopen = Effect.fnUntraced(function* (
  parts: Parts,
  ...[requestId, options]: Parameters<Encoded["clearReplies"]>
) {
  const { claims, get, keys, write } = parts
  const id = String(requestId)
  const request = yield* requestOf(parts, id)
  if (request === undefined) return { done: undefined }
  const storedExits = yield* exitsOf(parts, id)
  const [exit] = storedExits.exits
  const lastChunkEntry = exit ? undefined : yield* get(keys.lastChunk(id))
  const lastId = exit ? decodeJson<Exit>(exit).id : lastChunkEntry && textOf(lastChunkEntry.value)
  const expectedId = options?.expectedReplyId
  if (expectedId !== undefined && lastId !== String(expectedId)) return { done: undefined }
  const operations = [
    ...(yield* prepareReplyRemoval(parts, request, storedExits)),
    putJson(yield* pendingKeyOf(parts, request), MessageRecords.pendingOf(request))
  ]
  const compares = [exists(keys.request(id)), ...storedExits.compares]
  if (!(yield* write({ compares, operations }))) return undefined
  claims.reopen(id)
  return { done: undefined }
}, untilDone)

/** Extracts the reply's timestamp from a `done` key. */
const repliedAt = (key: Uint8Array): number =>
  Snowflake.timestamp(Snowflake.Snowflake(MessageRecords.idIn(key, 1)))

/**
 * Removes a request and its replies. The optional `doneKey` refers to one final reply (exit). If you pass
 * `doneKey`, the request is removed only if it still has that reply. This check protects a request that was
 * reset in the meantime.
 */
const removeRequest = Effect.fnUntraced(function* (parts: Parts, id: string, doneKey?: Uint8Array) {
  const { claims, keys, write } = parts
  const request = yield* requestOf(parts, id)
  const storedExits = yield* exitsOf(parts, id)
  const { compares, exits } = storedExits
  const replyIds = exits.map((exit) => decodeJson<Exit>(exit).id)
  if (doneKey !== undefined && !replyIds.includes(MessageRecords.idIn(doneKey, 1))) {
    // `doneKey` refers to an exit that no longer exists. Earlier releases can leave such a key behind.
    return (yield* write({ compares, operations: [remove(doneKey)] })) ? { done: false } : undefined
  }
  if (request === undefined) return { done: false }
  const { deliverAt, envelope, primaryKey } = request
  const operations = [
    ...(yield* prepareReplyRemoval(parts, request, storedExits)),
    remove(keys.request(id)),
    ...keys.everyPending(id, deliverAt).map(remove),
    remove(keys.ofEntity(envelope.address, id)),
    ...(primaryKey === null ? [] : [remove(keys.primary(primaryKey))])
  ]
  if (!(yield* write({ compares: [exists(keys.request(id)), ...compares], operations })))
    return undefined
  claims.end(id)
  // If the request had no final reply, its handler might still be running. Remove any chunks that the
  // handler has written in the meantime.
  if (exits.length === 0) yield* removeChunks(parts, id, [exists(keys.request(id), false)])
  return { done: true }
}, untilDone)

/** Removes all requests of one entity. */
export const clearAddress = Effect.fnUntraced(function* (parts: Parts, address: EntityAddress) {
  const prefix = parts.keys.allOfEntity(address)
  const index = yield* entriesOf(parts.store, { _tag: "Prefix", prefix }, { keysOnly: true })
  yield* Effect.forEach(
    index.entries,
    ({ key }) => removeRequest(parts, MessageRecords.idIn(key)),
    {
      concurrency: removalsAtOnce,
      discard: true
    }
  )
})

/** Removes the requests that were answered before a given time. */
export const deleteProcessed = Effect.fnUntraced(function* (
  parts: Parts,
  query: { readonly completedBefore: number; readonly entityType: string; readonly limit: number }
) {
  const { completedBefore, entityType, limit } = query
  const prefix = parts.keys.allDone(entityType)
  const pageLimit = Math.min(Math.floor(limit), Limits.rangeEntriesMax)
  if (pageLimit < 1) return 0
  const span = { _tag: "Prefix", prefix } as const
  const index = yield* parts.store.range({ span, limit: pageLimit, keysOnly: true })
  const oldEntries = index.entries.filter(({ key }) => repliedAt(key) < completedBefore)
  const outcomes = yield* Effect.forEach(
    oldEntries,
    ({ key }) => removeRequest(parts, MessageRecords.idIn(key), key),
    { concurrency: removalsAtOnce }
  )
  return outcomes.filter((isRemoved) => isRemoved).length
})

/** The maximum number of chunks to remove in one transaction. */
const removalsMax = 100
const removalsAtOnce = 16
