/**
 * What an Effect cluster reads of its messages: what is to be done, and what was answered.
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
import * as MonotonicClock from "../MonotonicClock.ts"
import { idOf, type MessageClaims } from "./MessageClaims.ts"
import * as MessagePieces from "./MessagePieces.ts"
import type { Keys, Pending, Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import { MessageScan } from "./MessageScan.ts"
import { decodeJson, failing, makeEntries, makeValuesOf, repeated, textOf } from "./Records.ts"
import * as Writes from "./Writes.ts"

type Encoded = MessageStorage.Encoded
type Unprocessed = Effect.Success<ReturnType<Encoded["unprocessedMessages"]>>[number]
type Value = Writes.Found | undefined

/** Of what is to be done, looked at together. */
const pageRows = 1_024
/** Requests that are read at once. */
const concurrency = 64

const isAfter = (replyId: string, acked: Value): boolean =>
  acked === undefined || BigInt(replyId) > BigInt(textOf(acked.value))

/** The replies to requests. */
export const makeReplies = Effect.fnUntraced(function* (keys: Keys) {
  const { get } = yield* Writes.make
  const entries = yield* makeEntries
  const valuesOf = yield* makeValuesOf
  const read = yield* MessagePieces.makeRead(keys)
  const chunkOf = Effect.fnUntraced(function* (id: string, sent: Value) {
    if (sent === undefined) return undefined
    const key = keys.chunk(id, textOf(sent.value))
    const chunk = yield* get(key)
    return chunk && (yield* read(id, { ...chunk, key }))
  })
  const chunksOf = Effect.fnUntraced(function* (id: string, isNew: boolean) {
    const acked = isNew ? yield* get(keys.acked(id)) : undefined
    const next = acked ? BigInt(textOf(acked.value)) + 1n : 0n
    // The keys of negative ids are not in order.
    const from = next > 0n ? keys.chunk(id, String(next)) : keys.chunks(id)
    const chunks = (yield* entries({ _tag: "Between", from, until: keys.chunksEnd(id) })).entries
    return MessageRecords.sortById(
      chunks.filter(({ key }) => isAfter(MessageRecords.idIn(key), acked))
    )
  })
  /** The first counts: a release that does not know large exits can store a late exit beside one. */
  const exitKeys = (id: string) => [keys.largeExit(id), keys.exit(id)]
  const exitsIn = (id: string, values: ReadonlyArray<Value>) =>
    exitKeys(id).flatMap((key, at) => (values[at] ? [{ ...values[at], key }] : []))
  /** The stored exits, and compares that hold while they do not change. */
  const exitsOf = Effect.fnUntraced(function* (id: string) {
    const values = yield* Effect.forEach(exitKeys(id), get, { concurrency })
    const compares = exitKeys(id).flatMap((key, at) => Writes.unchanged(key, values[at]))
    return { exits: exitsIn(id, values), compares }
  })
  return {
    chunkOf,
    exitsOf,
    /** The last reply that was stored. */
    lastOf: Effect.fnUntraced(function* (id: string) {
      const [exit] = (yield* exitsOf(id)).exits
      if (exit !== undefined) return yield* read(id, exit)
      return yield* chunkOf(id, yield* get(keys.lastChunk(id)))
    }),
    /** In the order of the ids; `isNew`: without the chunks that were acknowledged. */
    allOf: Effect.fnUntraced(function* (ids: ReadonlyArray<string>, isNew: boolean) {
      const values = yield* valuesOf(ids.flatMap((id) => [...exitKeys(id), keys.lastChunk(id)]))
      const replies: Array<Reply.Encoded> = []
      for (const [at, id] of ids.entries()) {
        const [large, small, sent] = values.slice(3 * at, 3 * at + 3)
        const chunks = sent === undefined ? [] : yield* chunksOf(id, isNew)
        for (const stored of [...chunks, ...exitsIn(id, [large, small]).slice(0, 1)]) {
          const reply = yield* read(id, stored)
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
}

/** Reads a request by its id. */
export const makeRequestOf = (keys: Keys) =>
  Effect.map(
    Writes.make,
    ({ get }) =>
      (id: string) =>
        Effect.map(get(keys.request(id)), (found) => found && decodeJson<Request>(found))
  )
type RequestOf = Effect.Success<ReturnType<typeof makeRequestOf>>

/** Returns the key under which a request is pending, or would be. Reads only for a negative id. */
export const makePendingKeyOf = (keys: Keys) =>
  Effect.map(Writes.make, ({ get }) =>
    Effect.fnUntraced(function* ({ deliverAt, envelope: { requestId } }: Request) {
      const [key, earlierKey] = keys.everyPending(requestId, deliverAt)
      return earlierKey && (yield* get(earlierKey)) ? earlierKey : key!
    })
  )

/** A request that is to be done, or to be told of what came for it since. */
interface Open {
  readonly id: string
  readonly key: Uint8Array
  readonly pending: Pending
}

/** What is to be done about them, by what is stored of them. */
const makeToDo = Effect.fnUntraced(function* (keys: Keys, { replies }: Parts) {
  const valuesOf = yield* makeValuesOf
  return Effect.fnUntraced(function* (open: ReadonlyArray<Open>, atLeast?: Revision) {
    const values = yield* valuesOf(
      open.flatMap(({ id }) => [keys.request(id), keys.lastChunk(id), keys.acked(id)]),
      atLeast
    )
    const messages: Array<Unprocessed & Open> = []
    for (const [at, each] of open.entries()) {
      const [found, sent, acked] = values.slice(3 * at, 3 * at + 3)
      // Of a long answer, the part that was sent last has to arrive first.
      const isSending = sent !== undefined && isAfter(textOf(sent.value), acked)
      if (found === undefined || isSending) continue
      const { envelope } = decodeJson<Request>(found)
      const last = Option.fromUndefinedOr(yield* replies.chunkOf(each.id, sent))
      messages.push({ ...each, envelope, lastSentReply: last })
      for (const control of each.pending.controls) {
        messages.push({ ...each, envelope: control, lastSentReply: Option.none() })
      }
    }
    return messages
  })
})

/** Of the shards of this program, what it was not given yet. */
const makeUnprocessed = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { claims, scan } = parts
  const store = yield* KvStore
  const clock = yield* MonotonicClock.now
  const toDo = yield* makeToDo(keys, parts)

  return Effect.fnUntraced(function* (
    shardIds: ReadonlyArray<string>,
    now: number,
    options: Parameters<Encoded["unprocessedMessages"]>[2]
  ) {
    const limit = options?.limit ?? Number.POSITIVE_INFINITY
    const shards = new Set(shardIds)
    const addresses =
      options?.addresses && new Set(options.addresses.map(MessageRecords.addressText))
    /** Has it something new, by what it is about? */
    const openOf = (entry: KeyedValue): ReadonlyArray<Open> => {
      const { key } = entry
      const id = MessageRecords.idIn(key)
      const pending = decodeJson<Pending>(entry)
      const { address, controls } = pending
      const isWanted =
        shards.has(address[0]) &&
        (addresses === undefined || addresses.has(JSON.stringify(address))) &&
        [id, ...controls.map(idOf)].some((of) => !claims.isGiven(id, of, now))
      return isWanted ? [{ id, key, pending }] : []
    }
    const messages: Array<Unprocessed> = []
    /** Returns where it has found enough. */
    const give = (lot: Effect.Success<ReturnType<typeof toDo>>) => {
      for (const { envelope, lastSentReply, ...each } of lot) {
        if (messages.length >= limit) return each.key
        if (claims.isGiven(each.id, idOf(envelope), now)) continue
        claims.give(each.id, envelope, each, now)
        messages.push({ envelope, lastSentReply })
      }
      return undefined
    }
    // Whoever wants those of some entities alone leaves the others where they are.
    const ownScan = addresses === undefined ? scan : new MessageScan(keys, clock)
    const { isPass, spans } = ownScan.begin(now)
    const look = Effect.gen(function* () {
      for (const [at, span] of spans.entries()) {
        let continuation: Uint8Array | undefined
        do {
          const page = yield* store.range({ span, limit: pageRows, continuation })
          continuation = page.continuation
          const enoughAt = give(yield* toDo(page.entries.flatMap(openOf), page.revision))
          const next = enoughAt ?? continuation
          if (isPass && at === 0) ownScan.passed(page.entries.length, next)
          if (enoughAt !== undefined || messages.length >= limit) return
        } while (continuation !== undefined)
      }
    })
    const takeBack = Effect.sync(() => {
      for (const { envelope } of messages) claims.takeBack(envelope)
    })
    yield* Effect.onError(look, () => takeBack)
    return messages
  })
})

export const makeMessages = Effect.fnUntraced(function* (keys: Keys, parts: Parts) {
  const { claims, requestOf } = parts
  const { get } = yield* Writes.make
  const pendingKeyOf = yield* makePendingKeyOf(keys)
  const unprocessed = yield* makeUnprocessed(keys, parts)
  const toDo = yield* makeToDo(keys, parts)
  return {
    unprocessedMessages: (shardIds, now, options) =>
      Effect.acquireUseRelease(
        Effect.sync(() => claims.beginLook(now)),
        () => failing(repeated(unprocessed(shardIds, now, options))),
        () => Effect.sync(() => claims.endLook())
      ),
    unprocessedMessagesById: (messageIds, now) =>
      failing(
        Effect.gen(function* () {
          const found = yield* Effect.forEach(
            messageIds.map(String),
            Effect.fnUntraced(function* (id) {
              const request = yield* requestOf(id)
              if (request === undefined || (request.deliverAt ?? 0) > now) return []
              const key = yield* pendingKeyOf(request)
              const pending = yield* get(key)
              return pending === undefined
                ? []
                : [{ id, key, pending: decodeJson<Pending>(pending) }]
            }),
            { concurrency }
          )
          const messages = yield* toDo(found.flat())
          return messages.map(({ envelope, lastSentReply }) => ({ envelope, lastSentReply }))
        })
      )
  } satisfies Partial<Encoded>
})

export const makeAnswers = Effect.fnUntraced(function* (keys: Keys, { replies }: Parts) {
  const { get } = yield* Writes.make
  return {
    repliesFor: (requestIds) => failing(repeated(replies.allOf(requestIds, true))),
    repliesForUnfiltered: (requestIds) => failing(repeated(replies.allOf(requestIds, false))),
    requestIdForPrimaryKey: (primaryKey) =>
      failing(
        Effect.map(get(keys.primary(primaryKey)), (found) =>
          Option.map(Option.fromUndefinedOr(found), ({ value }) =>
            Snowflake.Snowflake(textOf(value))
          )
        )
      )
  } satisfies Partial<Encoded>
})

/** What an entity was asked; the lowest `effect` that there may be does not ask for it. */
export const makeOfAddress = Effect.fnUntraced(function* (keys: Keys) {
  const entries = yield* makeEntries
  const valuesOf = yield* makeValuesOf
  return {
    requestsForAddress: ({
      address,
      tag
    }: {
      readonly address: EntityAddress
      readonly tag: string
    }) =>
      failing(
        Effect.gen(function* () {
          const found = yield* entries({ _tag: "Prefix", prefix: keys.allOfEntity(address) })
          const ids = MessageRecords.sortById(found.entries)
            .filter(({ value }) => textOf(value) === tag)
            .map(({ key }) => MessageRecords.idIn(key))
          const requests = yield* valuesOf(ids.map(keys.request), found.revision)
          return requests.flatMap((request) =>
            request === undefined ? [] : [decodeJson<Request>(request).envelope]
          )
        })
      )
  }
})
