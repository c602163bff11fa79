/**
 * Stores the replies of an Effect cluster.
 *
 * Saving a reply must fail if a different reply was stored first. Effect delivers every reply that is saved
 * successfully, so callers would otherwise see two different replies.
 *
 * A reply to a removed request is dropped without an error, as in Effect's own storages.
 * Proof: `test/layers/library/effect-cluster/MessageReplies.test.ts`.
 */
import * as Reply from "effect/cluster/Reply"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import type * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as Schema from "effect/Schema"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Compare, Operation } from "../../../domain/store/kv/Txn.ts"
import type { Parts } from "./MessageParts.ts"
import * as MessagePieces from "./MessagePieces.ts"
import { exitsOf, requestOf } from "./MessageReads.ts"
import type { Chunk } from "./MessageRecords.ts"
import { repair } from "./MessageRepair.ts"
import { placeOf, untilDone } from "./MessageWrites.ts"
import {
  decodeJson,
  encodeJson,
  exists,
  putText,
  remove,
  repeated,
  TooLarge,
  textOf
} from "./Records.ts"
import * as Writes from "./Writes.ts"

export class AlreadyAnswered extends ReadableError.Tagged("AlreadyAnswered")<{
  readonly requestId: string
}> {
  override get message(): string {
    return `another reply to request ${this.requestId} was stored first, so this reply is discarded; callers receive the first reply`
  }
}

/** Builds the failure reply that is stored in place of a reply that exceeds the size limit. */
export const defectFor = (
  { id, requestId }: { readonly id: string | bigint; readonly requestId: string | bigint },
  defect: TooLarge
) =>
  Reply.ReplyWithContext.fromDefect({
    id: Snowflake.Snowflake(id),
    requestId: Snowflake.Snowflake(requestId),
    defect
  })

/** Saves a reply. If the reply is too large, stores {@link defectFor} instead and fails with `TooLarge`. */
export const save = Effect.fnUntraced(function* (parts: Parts, reply: Reply.Encoded) {
  const json = encodeJson(reply)
  const bytesMax = MessagePieces.replyBytesMax
  if (json.length <= bytesMax) return yield* saveJson(parts, reply, json)
  const subject = `the reply to request ${reply.requestId}`
  const refusal = new TooLarge({ subject, bytes: json.length, bytesMax })
  const codecFor = Schema.toCodecJson as RpcSerialization.CodecFor
  const exit = yield* Reply.serialize(defectFor(reply, refusal), codecFor)
  yield* saveJson(parts, exit, encodeJson(exit))
  return yield* refusal
})

function saveJson(parts: Parts, reply: Reply.Encoded, json: Uint8Array) {
  const split = MessagePieces.split(reply, json)
  return repeated(
    reply._tag === "Chunk" ? saveChunk(parts, reply, split) : saveExit(parts, reply, split)
  )
}

const finished = { done: undefined }

/** Succeeds if the stored reply has the same bytes, which means that an earlier attempt was applied. */
const acceptIfEqual = (requestId: string, storedReply: Writes.Found, split: MessagePieces.Split) =>
  Buffer.compare(storedReply.value, split.value) === 0
    ? Effect.succeed(finished)
    : Effect.fail(new AlreadyAnswered({ requestId }))

const saveExit = Effect.fnUntraced(function* (
  parts: Parts,
  exit: Reply.WithExitEncoded,
  split: MessagePieces.Split
) {
  const { claims, keys, write } = parts
  const id = exit.requestId
  const place = yield* placeOf(parts, id)
  if (place === undefined) return
  const isSmall = split.pieces.length === 0
  const guards: ReadonlyArray<Compare> = [
    exists(keys.request(id)),
    exists(keys.exit(id), false),
    exists(keys.largeExit(id), false)
  ]
  const operations: ReadonlyArray<Operation> = [
    { _tag: "Put", key: isSmall ? keys.exit(id) : keys.largeExit(id), value: split.value },
    putText(keys.done(place.pending.address[1], exit.id, id), ""),
    remove(place.key)
  ]
  const noPieces = exists(keys.piece(id, { index: 0 }), false)
  if (isSmall && (yield* write({ compares: [...guards, noPieces], operations }))) {
    return claims.end(id)
  }
  // An earlier attempt may have crashed after writing more pieces than this reply has. Remove the extra
  // pieces.
  const leftovers = Array.from({ length: MessagePieces.piecesMax }, (_, index) =>
    remove(keys.piece(id, { index }))
  ).slice(split.pieces.length)
  const attempt = Effect.gen(function* () {
    const [storedReply] = (yield* exitsOf(parts, id)).exits
    if (storedReply !== undefined) {
      const isAnswered = (yield* repair(parts, id, place.key)) === "answered"
      return isAnswered ? yield* acceptIfEqual(id, storedReply, split) : undefined
    }
    if ((yield* requestOf(parts, id)) === undefined) return finished
    const compares = yield* MessagePieces.write(parts, exit, split, guards)
    if (compares === undefined) return undefined
    const isStored = yield* write({ compares, operations: [...operations, ...leftovers] })
    return isStored ? finished : undefined
  })
  const endClaim = Effect.sync(() => claims.end(id))
  yield* Effect.tapErrorTag(untilDone(attempt), "AlreadyAnswered", () => endClaim)
  yield* endClaim
})

/** Saves one chunk of a stream. Each sequence number is stored only once. */
const saveChunk = Effect.fnUntraced(function* (
  parts: Parts,
  chunk: Chunk,
  split: MessagePieces.Split
) {
  const { get, keys, write } = parts
  const id = chunk.requestId
  const lastChunkEntry = yield* get(keys.lastChunk(id))
  const last = lastChunkEntry && (yield* get(keys.chunk(id, textOf(lastChunkEntry.value))))
  if (last !== undefined && decodeJson<Chunk>(last).sequence >= chunk.sequence) {
    return yield* acceptIfEqual(id, last, split)
  }
  const guards = [exists(keys.request(id)), ...Writes.unchanged(keys.lastChunk(id), lastChunkEntry)]
  const compares = yield* MessagePieces.write(parts, chunk, split, guards)
  const operations: ReadonlyArray<Operation> = [
    { _tag: "Put", key: keys.chunk(id, chunk.id), value: split.value },
    putText(keys.lastChunk(id), chunk.id)
  ]
  if (compares !== undefined && (yield* write({ compares, operations }))) return finished
  return (yield* requestOf(parts, id)) === undefined ? finished : undefined
}, untilDone)
