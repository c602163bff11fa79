/**
 * Stores the requests of an Effect cluster, and finds them by their primary keys.
 *
 * Effect builds a primary key by joining the entity type, entity id, tag and key with slashes. These parts
 * may contain slashes themselves, so different requests can have the same primary key. The first such request
 * is indexed by that primary key, where earlier releases also look for it. Later requests with the same
 * primary key are indexed by `unambiguousKey`.
 * Proof: `test/layers/library/effect-cluster/MessageRequests.test.ts`.
 */
import { type SaveResult, SaveResultEncoded } from "effect/cluster/MessageStorage"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Limits from "../../../domain/Limits.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Compare } from "../../../domain/store/kv/Txn.ts"
import type { Parts } from "./MessageParts.ts"
import { lastReplyOf, requestOf } from "./MessageReads.ts"
import type { Request } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"
import { untilDone } from "./MessageWrites.ts"
import { digestOf, encodeJson, exists, putJson, putText, TooLarge, textOf } from "./Records.ts"

export interface Target {
  readonly address: { readonly entityType: string; readonly entityId: string }
  readonly tag: string
}

export class RequestIdTaken extends ReadableError.Tagged("RequestIdTaken")<{
  readonly requestId: string
}> {
  override get message(): string {
    return `the request was not stored, because another request already has the id ${this.requestId}; send the request again`
  }
}

/**
 * Returns a substitute for a primary key that another entity or tag already uses. The substitute contains no
 * slash, so it cannot equal any primary key that Effect builds.
 */
const unambiguousKey = ({ address, tag }: Target, primaryKey: string): string =>
  digestOf(address.entityType, address.entityId, tag, primaryKey)

const textAt = ({ get }: Parts, key: Uint8Array) =>
  Effect.map(get(key), (entry) => entry && textOf(entry.value))
const isFor = (parts: Parts, id: string, { address, tag }: Target) =>
  Effect.map(textAt(parts, parts.keys.ofEntity(address, id)), (storedTag) => storedTag === tag)

/**
 * Returns the `id` of the request for this target and primary key. The result also has a field `takenBy`:
 * if a request for a different target already uses the primary key, that field holds the other request's
 * id.
 */
export const find = Effect.fnUntraced(function* (parts: Parts, target: Target, primaryKey: string) {
  const first = yield* textAt(parts, parts.keys.primary(primaryKey))
  if (first !== undefined && (yield* isFor(parts, first, target)))
    return { id: first, takenBy: undefined }
  const id = yield* textAt(parts, parts.keys.primary(unambiguousKey(target, primaryKey)))
  return { id, takenBy: first }
})

const insert = Effect.fnUntraced(function* (
  { keys, write }: Parts,
  request: Request,
  guards: ReadonlyArray<Compare>
) {
  const { deliverAt, envelope, primaryKey } = request
  const id = envelope.requestId
  const value = encodeJson(request)
  const bytesMax = Limits.valueBytesMax
  if (value.length > bytesMax) {
    return yield* new TooLarge({ subject: "the request", bytes: value.length, bytesMax })
  }
  const primary = primaryKey === null ? [] : [keys.primary(primaryKey)]
  return yield* write({
    compares: [...[keys.request(id), ...primary].map((key) => exists(key, false)), ...guards],
    operations: [
      { _tag: "Put", key: keys.request(id), value },
      putJson(keys.pending(id, deliverAt), MessageRecords.pendingOf(request)),
      putText(keys.ofEntity(envelope.address, id), envelope.tag),
      ...primary.map((key) => putText(key, id))
    ]
  })
})

const success: { readonly done: SaveResult.Encoded } = { done: SaveResultEncoded.Success() }
const duplicateOf = (parts: Parts, id: string) =>
  Effect.map(lastReplyOf(parts, id), (reply): typeof success => ({
    done: SaveResultEncoded.Duplicate({
      originalId: Snowflake.Snowflake(id),
      lastReceivedReply: Option.fromUndefinedOr(reply)
    })
  }))

const attempt = Effect.fnUntraced(function* (parts: Parts, request: Request) {
  const { keys } = parts
  const { envelope, primaryKey } = request
  const { requestId } = envelope
  if (primaryKey === null) {
    if (yield* insert(parts, request, [])) return success
  } else {
    const ownKey = unambiguousKey(envelope, primaryKey)
    if (yield* insert(parts, request, [exists(keys.primary(ownKey), false)])) return success
    const { id, takenBy } = yield* find(parts, envelope, primaryKey)
    if (id !== undefined) return yield* duplicateOf(parts, id)
    if (takenBy !== undefined) {
      const stillTaken = exists(keys.request(takenBy))
      if (yield* insert(parts, { ...request, primaryKey: ownKey }, [stillTaken])) return success
    }
  }
  if (primaryKey === null && (yield* isFor(parts, requestId, envelope)))
    return yield* duplicateOf(parts, requestId)
  // The conflicting request has since been removed, so try again.
  if ((yield* requestOf(parts, requestId)) === undefined) return undefined
  return yield* new RequestIdTaken({ requestId })
})

export const save = (parts: Parts, request: Request) => untilDone(attempt(parts, request))
