/**
 * Reads the messages of an Effect cluster: pending requests and stored replies.
 *
 * Proof: `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type { EntityAddress } from "effect/cluster/EntityAddress"
import type * as MessageStorage from "effect/cluster/MessageStorage"
import type * as Reply from "effect/cluster/Reply"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Revision } from "../../domain/Ids.ts"
import type { KeyedValue } from "../../domain/machine/ValueStore.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import { idOf, type MessageClaims } from "./MessageClaims.ts"
import * as MessagePieces from "./MessagePieces.ts"
import type { Keys, Pending, Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import { MessageScan } from "./MessageScan.ts"
import {
  type Contended,
  decodeJson,
  makeEntries,
  makeValuesOf,
  repeated,
  textOf
} from "./Records.ts"
import * as Writes from "./Writes.ts"

type Encoded = MessageStorage.Encoded
type Unprocessed = Effect.Success<ReturnType<Encoded["unprocessedMessages"]>>[number]
type Value = Writes.Found | undefined

/** How many pending records are read per page. */
const pageRows = 1_024
/** The maximum number of concurrent reads. */
const concurrency = 64

const isAfter = (replyId: string, ackEntry: Value): boolean =>
  ackEntry === undefined || BigInt(replyId) > BigInt(textOf(ackEntry.value))

/** Builds the functions that read stored replies. */
export const makeReplies = Effect.fnUntraced(function* (keys: Keys) {
  const { get } = yield* Writes.make
  const entries = yield* makeEntries
  const valuesOf = yield* makeValuesOf
  const read = yield* MessagePieces.makeRead(keys)
  const chunkOf = Effect.fnUntraced(function* (id: string, lastChunkEntry: Value) {
    if (lastChunkEntry === undefined) return undefined
    const key = keys.chunk(id, textOf(lastChunkEntry.value))
    const chunk = yield* get(key)
    return chunk && (yield* read(id, { ...chunk, key }))
  })
  const chunksOf = Effect.fnUntraced(function* (id: string, isNew: boolean) {
    const ackEntry = isNew ? yield* get(keys.acked(id)) : undefined
    const next = ackEntry ? BigInt(textOf(ackEntry.value)) + 1n : 0n
    // Keys with negative ids do not sort in id order. If the id is negative, read all chunks.
    const from = next > 0n ? keys.chunk(id, String(next)) : keys.chunks(id)
    const chunks = (yield* entries({ _tag: "Between", from, until: keys.chunksEnd(id) })).entries
    return MessageRecords.sortById(
      chunks.filter(({ key }) => isAfter(MessageRecords.idIn(key), ackEntry))
    )
  })
  /**
   * The two keys that can hold a request's exit (its final reply). Earlier releases of Sealog do not read
   * `largeExit`, so they may store a second exit under `exit`. If both keys exist, `largeExit` is used.
   */
  const exitKeys = (id: string) => [keys.largeExit(id), keys.exit(id)]
  const exitsIn = (id: string, values: ReadonlyArray<Value>) =>
    exitKeys(id).flatMap((key, at) => (values[at] ? [{ ...values[at], key }] : []))
  /**
   * Returns the request's stored exits. Also returns conditions that make a transaction fail if the exits
   * have changed since this read.
   */
  const exitsOf = Effect.fnUntraced(function* (id: string) {
    const values = yield* Effect.forEach(exitKeys(id), get, { concurrency })
    const compares = exitKeys(id).flatMap((key, at) => Writes.unchanged(key, values[at]))
    return { exits: exitsIn(id, values), compares }
  })
  return {
    chunkOf,
    exitsOf,
    /** Returns the last stored reply. */
    lastOf: Effect.fnUntraced(function* (id: string) {
      const [exit] = (yield* exitsOf(id)).exits
      if (exit !== undefined) return yield* read(id, exit)
      return yield* chunkOf(id, yield* get(keys.lastChunk(id)))
    }),
    /** Returns the replies in the order of `ids`. With `isNew`, omits acknowledged chunks. */
    allOf: Effect.fnUntraced(function* (ids: ReadonlyArray<string>, isNew: boolean) {
      const values = yield* valuesOf(ids.flatMap((id) => [...exitKeys(id), keys.lastChunk(id)]))
      const replies: Array<Reply.Encoded> = []
      for (const [at, id] of ids.entries()) {
        const [large, small, lastChunkEntry] = values.slice(3 * at, 3 * at + 3)
        const chunks = lastChunkEntry === undefined ? [] : yield* chunksOf(id, isNew)
        for (const record of [...chunks, ...exitsIn(id, [large, small]).slice(0, 1)]) {
          const reply = yield* read(id, record)
          if (reply === undefined) break
          replies.push(reply)
        }
      }
      return replies
    })
  }
})

type Replies = Effect.Success<ReturnType<typeof makeReplies>>

export interface Parts {
  readonly claims: MessageClaims
  readonly scan: MessageScan
  readonly replies: Replies
  readonly requestOf: RequestOf
  /** If the request has both an exit and a pending record, removes the one that a restore brought back. */
  readonly repair: (id: string, pendingKey: Uint8Array) => Effect.Effect<Repaired, RepairFailure>
}

/** The state of a request after `repair`. With `reset`, the repair has removed its replies. */
export type Repaired = "unanswered" | "answered" | "reset"
type RepairFailure =
  | Contended
  | Effect.Error<ReturnType<KvStore["Service"]["txn" | "range" | "get"]>>

/** Reads a request by its id. */
export const makeRequestOf = (keys: Keys) =>
  Effect.map(
    Writes.make,
    ({ get }) =>
      (id: string) =>
        Effect.map(get(keys.request(id)), (entry) => entry && decodeJson<Request>(entry))
  )
type RequestOf = Effect.Success<ReturnType<typeof makeRequestOf>>

/**
 * Returns the key of a request's pending record. Earlier releases used a different key if the request id was
 * negative. If that old key exists in the store, this function returns the old key.
 */
export const makePendingKeyOf = (keys: Keys) =>
  Effect.map(Writes.make, ({ get }) =>
    Effect.fnUntraced(function* ({ deliverAt, envelope: { requestId } }: Request) {
      const [key, earlierKey] = keys.everyPending(requestId, deliverAt)
      return earlierKey && (yield* get(earlierKey)) ? earlierKey : key!
    })
  )

/**
 * A pending request with something new to deliver: the request itself, an interrupt or an acknowledgement.
 */
interface PendingRequest {
  readonly id: string
  readonly key: Uint8Array
  readonly pending: Pending
  /** The revision at which the pending record was created. */
  readonly createRevision: Revision | undefined
}

/** Loads the messages to deliver for these pending requests. */
const makeLoadMessages = Effect.fnUntraced(function* (keys: Keys, { repair, replies }: Parts) {
  const valuesOf = yield* makeValuesOf
  return Effect.fnUntraced(function* (requests: ReadonlyArray<PendingRequest>, atLeast?: Revision) {
    const values = yield* valuesOf(
      requests.flatMap(({ id }) => [keys.request(id), keys.lastChunk(id), keys.acked(id)]),
      atLeast
    )
    // A pending record that is as old as its request has never been answered, so it needs no further read.
    const suspects = requests.filter(({ createRevision }, at) => {
      const entry = values[3 * at]
      return entry !== undefined && entry.createRevision !== createRevision
    })
    const states = new Map(
      yield* Effect.forEach(
        suspects,
        ({ id, key }) => Effect.map(repair(id, key), (state) => [id, state] as const),
        { concurrency }
      )
    )
    const messages: Array<Unprocessed & PendingRequest> = []
    for (const [at, request] of requests.entries()) {
      const state = states.get(request.id)
      if (state === "answered") continue
      const entry = values[3 * at]
      const [lastChunkEntry, ackEntry] =
        state === "reset" ? [] : values.slice(3 * at + 1, 3 * at + 3)
      // Skip a streaming request while its latest chunk is unacknowledged.
      const isSending =
        lastChunkEntry !== undefined && isAfter(textOf(lastChunkEntry.value), ackEntry)
      if (entry === undefined || isSending) continue
      const { envelope } = decodeJson<Request>(entry)
      const last = Option.fromUndefinedOr(yield* replies.chunkOf(request.id, lastChunkEntry))
      messages.push({ ...request, envelope, lastSentReply: last })
      for (const control of request.pending.controls) {
        messages.push({ ...request, envelope: control, lastSentReply: Option.none() })
      }
    }
    return messages
  })
})

/** Polls this program's shards for messages that this program has not yet received. */
const makeUnprocessed = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { claims, scan } = parts
  const store = yield* KvStore
  const clock = yield* MonotonicClock.now
  const loadMessages = yield* makeLoadMessages(keys, parts)

  return Effect.fnUntraced(function* (
    shardIds: ReadonlyArray<string>,
    now: number,
    options: Parameters<Encoded["unprocessedMessages"]>[2]
  ) {
    const limit = options?.limit ?? Number.POSITIVE_INFINITY
    const shards = new Set(shardIds)
    const addresses =
      options?.addresses && new Set(options.addresses.map(MessageRecords.addressText))
    /** Decodes a pending record, and keeps it if it matches the filters and has new messages. */
    const selectPending = (entry: KeyedValue): ReadonlyArray<PendingRequest> => {
      const { createRevision, key } = entry
      const id = MessageRecords.idIn(key)
      const pending = decodeJson<Pending>(entry)
      const { address, controls } = pending
      const isWanted =
        shards.has(address[0]) &&
        (addresses === undefined || addresses.has(JSON.stringify(address))) &&
        [id, ...controls.map(idOf)].some((envelopeId) => !claims.isGiven(id, envelopeId, now))
      return isWanted ? [{ id, key, pending, createRevision }] : []
    }
    const messages: Array<Unprocessed> = []
    /**
     * Adds the batch to `messages`, and marks each added message as delivered. If `limit` is reached, returns
     * the key to resume at.
     */
    const collect = (batch: Effect.Success<ReturnType<typeof loadMessages>>) => {
      for (const { envelope, lastSentReply, ...request } of batch) {
        if (messages.length >= limit) return request.key
        if (claims.isGiven(request.id, idOf(envelope), now)) continue
        claims.give(request.id, envelope, request, now)
        messages.push({ envelope, lastSentReply })
      }
      return undefined
    }
    // A poll for specific entities uses its own scan. If such a poll advanced the shared scan, later polls
    // would skip the messages of other entities.
    const ownScan = addresses === undefined ? scan : new MessageScan(keys, clock)
    const { isPass, spans } = ownScan.begin(now)
    const poll = Effect.gen(function* () {
      for (const [at, span] of spans.entries()) {
        let continuation: Uint8Array | undefined
        do {
          const page = yield* store.range({ span, limit: pageRows, continuation })
          continuation = page.continuation
          const limitKey = collect(
            yield* loadMessages(page.entries.flatMap(selectPending), page.revision)
          )
          const next = limitKey ?? continuation
          if (isPass && at === 0) ownScan.passed(page.entries.length, next)
          if (limitKey !== undefined || messages.length >= limit) return
        } while (continuation !== undefined)
      }
    })
    const takeBack = Effect.sync(() => {
      for (const { envelope } of messages) claims.takeBack(envelope)
    })
    yield* Effect.onError(poll, () => takeBack)
    return messages
  })
})

export const makeMessages = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { claims, requestOf } = parts
  const { get } = yield* Writes.make
  const pendingKeyOf = yield* makePendingKeyOf(keys)
  const unprocessed = yield* makeUnprocessed(keys, parts)
  const loadMessages = yield* makeLoadMessages(keys, parts)
  return {
    unprocessedMessages: (...[shardIds, now, options]: Parameters<typeof unprocessed>) =>
      Effect.acquireUseRelease(
        Effect.sync(() => claims.beginLook(now)),
        () => repeated(unprocessed(shardIds, now, options)),
        () => Effect.sync(() => claims.endLook())
      ),
    unprocessedMessagesById: Effect.fnUntraced(function* (
      messageIds: ReadonlyArray<Snowflake.Snowflake>,
      now: number
    ) {
      const pendingRequests = yield* Effect.forEach(
        messageIds.map(String),
        Effect.fnUntraced(function* (id) {
          const request = yield* requestOf(id)
          if (request === undefined || (request.deliverAt ?? 0) > now) return []
          const key = yield* pendingKeyOf(request)
          const pending = yield* get(key)
          return pending === undefined
            ? []
            : [
                {
                  id,
                  key,
                  pending: decodeJson<Pending>(pending),
                  createRevision: pending.createRevision
                }
              ]
        }),
        { concurrency }
      )
      const messages = yield* loadMessages(pendingRequests.flat())
      return messages.map(({ envelope, lastSentReply }) => ({ envelope, lastSentReply }))
    })
  }
})

export const makeRequestIdOf = (keys: Keys) =>
  Effect.map(Writes.make, ({ get }) =>
    Effect.fnUntraced(function* (primaryKey: string) {
      const entry = Option.fromUndefinedOr(yield* get(keys.primary(primaryKey)))
      return Option.map(entry, ({ value }) => Snowflake.Snowflake(textOf(value)))
    })
  )

/** Reads the requests that were sent to an entity. Only newer versions of `effect` call this method. */
export const makeOfAddress = Effect.fnUntraced(function* (keys: Keys) {
  const entries = yield* makeEntries
  const valuesOf = yield* makeValuesOf
  return Effect.fnUntraced(function* ({
    address,
    tag
  }: {
    readonly address: EntityAddress
    readonly tag: string
  }) {
    const index = yield* entries({ _tag: "Prefix", prefix: keys.allOfEntity(address) })
    const ids = MessageRecords.sortById(index.entries)
      .filter(({ value }) => textOf(value) === tag)
      .map(({ key }) => MessageRecords.idIn(key))
    const requests = yield* valuesOf(ids.map(keys.request), index.revision)
    return requests.flatMap((request) =>
      request === undefined ? [] : [decodeJson<Request>(request).envelope]
    )
  })
})
