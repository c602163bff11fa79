/**
 * Changes the stored requests of an Effect cluster: acknowledges, interrupts, reopens and removes them.
 *
 * A stored request is either pending or answered. `MessageRepair` keeps that rule after a restore of keys.
 * Proof: `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type { EntityAddress } from "effect/cluster/EntityAddress"
import type * as Envelope from "effect/cluster/Envelope"
import type * as MessageStorage from "effect/cluster/MessageStorage"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import type { Compare } from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import { makePendingKeyOf, type Parts } from "./MessageReads.ts"
import type { Exit, Keys, Pending, Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import {
  attemptsMax,
  Contended,
  decodeJson,
  exists,
  makeEntries,
  putJson,
  putText,
  remove,
  textOf
} from "./Records.ts"
import * as Writes from "./Writes.ts"

type Encoded = MessageStorage.Encoded
type Control = Exclude<Envelope.Encoded, Envelope.PartialRequestEncoded>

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
export const makePlaceOf = (keys: Keys, { claims, requestOf }: Parts) =>
  Effect.map(makePendingKeyOf(keys), (pendingKeyOf) =>
    Effect.fnUntraced(function* (id: string) {
      const place = claims.placeOf(id)
      if (place !== undefined) return place
      const request = yield* requestOf(id)
      return (
        request && { key: yield* pendingKeyOf(request), pending: MessageRecords.pendingOf(request) }
      )
    })
  )

/**
 * Stores a control message: an interrupt or an acknowledgement. The control message is queued for delivery
 * only if its request is still pending.
 */
export const makeSaveControl = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { get, write } = yield* Writes.make
  const placeOf = yield* makePlaceOf(keys, parts)
  return (control: Control) =>
    untilDone(
      Effect.gen(function* () {
        const { requestId } = control
        const place = yield* placeOf(requestId)
        if (place === undefined) return { done: undefined }
        const { key } = place
        const entry = yield* get(key)
        const ackOperations =
          control._tag === "AckChunk" ? [putText(keys.acked(requestId), control.replyId)] : []
        const compares = [exists(keys.request(requestId)), ...Writes.unchanged(key, entry)]
        if (entry === undefined) {
          const isStored = yield* write({ compares, operations: ackOperations })
          return isStored || (yield* parts.requestOf(requestId)) === undefined
            ? { done: undefined }
            : undefined
        }
        const pending = decodeJson<Pending>(entry)
        // A new acknowledgement replaces older acknowledgements. A message that is saved twice is kept once.
        const otherControls = pending.controls.filter(
          ({ _tag, id }) =>
            id !== control.id && (_tag !== "AckChunk" || control._tag !== "AckChunk")
        )
        const next: Pending = { ...pending, controls: [...otherControls, control] }
        const isDone = yield* write({
          compares,
          operations: [putJson(key, next), ...ackOperations]
        })
        return isDone ? { done: undefined } : undefined
      })
    )
})

type Exits = Effect.Success<ReturnType<Parts["replies"]["exitsOf"]>>

export const makeReplyRemoval = Effect.fnUntraced(function* (keys: Keys) {
  const { write } = yield* Writes.make
  const store = yield* KvStore
  /**
   * Removes a request's stream chunks, and the pieces into which its large replies were split. The removal
   * runs page by page, and stops if a condition in `compares` fails. Keys that match `isSpared` are kept and
   * returned.
   */
  const removeChunks = Effect.fnUntraced(function* (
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
  const prepareReplyRemoval = Effect.fnUntraced(function* (
    { envelope }: Request,
    { compares, exits }: Exits
  ) {
    const id = envelope.requestId
    const exitPrefix = textOf(keys.largeExit(id))
    const exitKeys = yield* removeChunks(id, compares, (key) => textOf(key).startsWith(exitPrefix))
    const replyIds = new Set(exits.map((exit) => decodeJson<Exit>(exit).id))
    const doneKeys = [...replyIds].map((replyId) =>
      keys.done(envelope.address.entityType, replyId, id)
    )
    return [...exitKeys, ...doneKeys, keys.exit(id), keys.lastChunk(id), keys.acked(id)].map(remove)
  })
  return { removeChunks, removingReplies: prepareReplyRemoval }
})

/** Removes the replies to a request, so that the request is processed again. */
export const makeReopening = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { get, write } = yield* Writes.make
  const { claims, replies, requestOf } = parts
  const pendingKeyOf = yield* makePendingKeyOf(keys)
  const { removingReplies: prepareReplyRemoval } = yield* makeReplyRemoval(keys)
  return (...[requestId, options]: Parameters<Encoded["clearReplies"]>) =>
    untilDone(
      Effect.gen(function* () {
        const id = String(requestId)
        const request = yield* requestOf(id)
        if (request === undefined) return { done: undefined }
        const storedExits = yield* replies.exitsOf(id)
        const [exit] = storedExits.exits
        const lastChunkEntry = exit ? undefined : yield* get(keys.lastChunk(id))
        const lastId = exit
          ? decodeJson<Exit>(exit).id
          : lastChunkEntry && textOf(lastChunkEntry.value)
        const expectedId = options?.expectedReplyId
        if (expectedId !== undefined && lastId !== String(expectedId)) return { done: undefined }
        const operations = [
          ...(yield* prepareReplyRemoval(request, storedExits)),
          putJson(yield* pendingKeyOf(request), MessageRecords.pendingOf(request))
        ]
        const compares = [exists(keys.request(id)), ...storedExits.compares]
        if (!(yield* write({ compares, operations }))) return undefined
        claims.reopen(id)
        return { done: undefined }
      })
    )
})

/** Extracts the reply's timestamp from a {@link Keys.done} key. */
const repliedAt = (key: Uint8Array): number =>
  Snowflake.timestamp(Snowflake.Snowflake(MessageRecords.idIn(key, 1)))

/**
 * Removes a request and its replies. The optional `doneKey` refers to one final reply (exit). If you pass
 * `doneKey`, the request is removed only if it still has that reply. This check protects a request that was
 * reset in the meantime.
 */
const makeRemoveRequest = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { write } = yield* Writes.make
  const { claims, replies, requestOf } = parts
  const { removeChunks, removingReplies: prepareReplyRemoval } = yield* makeReplyRemoval(keys)
  const attempt = Effect.fnUntraced(function* (id: string, doneKey?: Uint8Array) {
    const request = yield* requestOf(id)
    const storedExits = yield* replies.exitsOf(id)
    const { compares, exits } = storedExits
    const replyIds = exits.map((exit) => decodeJson<Exit>(exit).id)
    if (doneKey !== undefined && !replyIds.includes(MessageRecords.idIn(doneKey, 1))) {
      // `doneKey` refers to an exit that no longer exists. Earlier releases can leave such a key behind.
      return (yield* write({ compares, operations: [remove(doneKey)] }))
        ? { done: false }
        : undefined
    }
    if (request === undefined) return { done: false }
    const { deliverAt, envelope, primaryKey } = request
    const operations = [
      ...(yield* prepareReplyRemoval(request, storedExits)),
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
    if (exits.length === 0) yield* removeChunks(id, [exists(keys.request(id), false)])
    return { done: true }
  })
  return (id: string, doneKey?: Uint8Array) => untilDone(attempt(id, doneKey))
})

/** Removes all requests of one entity, or the requests that were answered before a given time. */
export const makeRemovals = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const entries = yield* makeEntries
  const store = yield* KvStore
  const removeRequest = yield* makeRemoveRequest(keys, parts)
  return {
    clearAddress: Effect.fnUntraced(function* (address: EntityAddress) {
      const prefix = keys.allOfEntity(address)
      const index = yield* entries({ _tag: "Prefix", prefix }, { keysOnly: true })
      yield* Effect.forEach(index.entries, ({ key }) => removeRequest(MessageRecords.idIn(key)), {
        concurrency: removalsAtOnce,
        discard: true
      })
    }),
    deleteProcessed: Effect.fnUntraced(function* ({
      completedBefore,
      entityType,
      limit
    }: {
      readonly completedBefore: number
      readonly entityType: string
      readonly limit: number
    }) {
      const prefix = keys.allDone(entityType)
      const pageLimit = Math.min(Math.floor(limit), Limits.rangeEntriesMax)
      if (pageLimit < 1) return 0
      const span = { _tag: "Prefix", prefix } as const
      const index = yield* store.range({ span, limit: pageLimit, keysOnly: true })
      const oldEntries = index.entries.filter(({ key }) => repliedAt(key) < completedBefore)
      const outcomes = yield* Effect.forEach(
        oldEntries,
        ({ key }) => removeRequest(MessageRecords.idIn(key), key),
        { concurrency: removalsAtOnce }
      )
      return outcomes.filter((isRemoved) => isRemoved).length
    })
  }
})

/** The maximum number of chunks to remove in one transaction. */
const removalsMax = 100
const removalsAtOnce = 16
