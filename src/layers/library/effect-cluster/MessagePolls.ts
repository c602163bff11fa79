/**
 * Finds the pending messages of an Effect cluster that a runner has to process.
 *
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type * as MessageStorage from "effect/cluster/MessageStorage"
import type * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Revision } from "../../../domain/Ids.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import { idOf } from "./MessageClaims.ts"
import type { Parts } from "./MessageParts.ts"
import { chunkOf, concurrency, isAfter, pendingKeyOf, requestOf } from "./MessageReads.ts"
import type { Pending, Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import { repair } from "./MessageRepair.ts"
import { MessageScan } from "./MessageScan.ts"
import { decodeJson, repeated, textOf, valuesOf } from "./Records.ts"

type Poll = MessageStorage.Encoded["unprocessedMessages"]
type Unprocessed = Effect.Success<ReturnType<Poll>>[number]

/** How many pending records are read per page. */
const pageRows = 1_024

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
const loadMessages = Effect.fnUntraced(function* (
  parts: Parts,
  requests: ReadonlyArray<PendingRequest>,
  atLeast?: Revision
) {
  const { keys, store } = parts
  const values = yield* valuesOf(
    store,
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
      ({ id, key }) => Effect.map(repair(parts, id, key), (state) => [id, state] as const),
      { concurrency }
    )
  )
  const messages: Array<Unprocessed & PendingRequest> = []
  for (const [at, request] of requests.entries()) {
    const state = states.get(request.id)
    if (state === "answered") continue
    const entry = values[3 * at]
    const [lastChunkEntry, ackEntry] = state === "reset" ? [] : values.slice(3 * at + 1, 3 * at + 3)
    // Skip a streaming request while its latest chunk is unacknowledged.
    const isSending =
      lastChunkEntry !== undefined && isAfter(textOf(lastChunkEntry.value), ackEntry)
    if (entry === undefined || isSending) continue
    const { envelope } = decodeJson<Request>(entry)
    const last = Option.fromUndefinedOr(yield* chunkOf(parts, request.id, lastChunkEntry))
    messages.push({ ...request, envelope, lastSentReply: last })
    for (const control of request.pending.controls) {
      messages.push({ ...request, envelope: control, lastSentReply: Option.none() })
    }
  }
  return messages
})

/** Polls this program's shards for messages that this program has not yet received. */
const pollShards = Effect.fnUntraced(function* (
  parts: Parts,
  ...[shardIds, now, options]: Parameters<Poll>
) {
  const { claims, keys, nowMillis, scan, store } = parts
  const limit = options?.limit ?? Number.POSITIVE_INFINITY
  const shards = new Set(shardIds)
  const addresses = options?.addresses && new Set(options.addresses.map(MessageRecords.addressText))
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
  const ownScan = addresses === undefined ? scan : new MessageScan(keys, nowMillis)
  const { isPass, spans } = ownScan.begin(now)
  const poll = Effect.gen(function* () {
    for (const [at, span] of spans.entries()) {
      let continuation: Uint8Array | undefined
      do {
        const page = yield* store.range({ span, limit: pageRows, continuation })
        continuation = page.continuation
        const limitKey = collect(
          yield* loadMessages(parts, page.entries.flatMap(selectPending), page.revision)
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

export const unprocessed = (parts: Parts, ...[shardIds, now, options]: Parameters<Poll>) =>
  Effect.acquireUseRelease(
    Effect.sync(() => parts.claims.beginLook(now)),
    () => repeated(pollShards(parts, shardIds, now, options)),
    () => Effect.sync(() => parts.claims.endLook())
  )

export const unprocessedById = Effect.fnUntraced(function* (
  parts: Parts,
  messageIds: ReadonlyArray<Snowflake.Snowflake>,
  now: number
) {
  const pendingRequests = yield* Effect.forEach(
    messageIds.map(String),
    Effect.fnUntraced(function* (id) {
      const request = yield* requestOf(parts, id)
      if (request === undefined || (request.deliverAt ?? 0) > now) return []
      const key = yield* pendingKeyOf(parts, request)
      const entry = yield* parts.get(key)
      if (entry === undefined) return []
      return [
        { id, key, pending: decodeJson<Pending>(entry), createRevision: entry.createRevision }
      ]
    }),
    { concurrency }
  )
  const messages = yield* loadMessages(parts, pendingRequests.flat())
  return messages.map(({ envelope, lastSentReply }) => ({ envelope, lastSentReply }))
})
