/**
 * Splits a reply that is too large for one value into pieces, and joins the pieces when the reply is read.
 *
 * The pieces are written first. A small head record is written last, and contains the number of pieces and a
 * hash. Writing the head fails if a piece was overwritten in the meantime. Readers see the reply only once
 * its head is written. Every attempt to store a reply uses the same keys, so repeated crashes do not leave
 * more and more pieces behind.
 *
 * Pieces use the same key prefix as the request's stream chunks, so earlier releases remove them with the
 * request. A piece has an `id` but no `requestId`, so those releases skip it when they read replies.
 * Proof: `test/layers/library/effect-cluster/MessageReplies.test.ts`.
 */
import { createHash } from "node:crypto"
import type * as Reply from "effect/cluster/Reply"
import * as Effect from "effect/Effect"
import * as Limits from "../../../domain/Limits.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Compare } from "../../../domain/store/kv/Txn.ts"
import type { Parts } from "./MessageParts.ts"
import { decodeJson, encodeJson, putJson } from "./Records.ts"
import * as Writes from "./Writes.ts"

/** The size limit of a reply as JSON. It is below 16 MiB, the default frame limit of Effect's runners. */
export const replyBytesMax = 15 * Limits.mebibyte
/** The size of a piece. Even after base64 encoding, a piece is within the store's size limit for values. */
const pieceBytes = 750 * Limits.kibibyte
export const piecesMax = Math.ceil(replyBytesMax / pieceBytes)

/** The record that is stored under the reply's key when the reply is split into pieces. */
interface Head {
  readonly id: string
  /**
   * This field is set only if the reply is a chunk of a stream. Earlier releases cannot read a split chunk.
   * The field makes them report an error instead of silently skipping the chunk.
   */
  readonly requestId?: string
  readonly sequence?: number
  readonly pieces: { readonly count: number; readonly digest: string }
}

interface Piece {
  readonly id: string
  readonly base64: string
}

/** A reply, ready to be written. */
export interface Split {
  /** The value for the reply's key: the whole reply, or the `Head` record if the reply is split. */
  readonly value: Uint8Array
  readonly pieces: ReadonlyArray<Uint8Array>
}

export interface StoredReply extends Writes.Found {
  readonly key: Uint8Array
}

export class ReplyDamaged extends ReadableError.Tagged("ReplyDamaged")<{
  readonly requestId: string
}> {
  override get message(): string {
    return `a piece of the reply to request ${this.requestId} is missing or was changed; restore the data from a backup, or reset the request`
  }
}

const hash = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("base64url")

export function split(reply: Reply.Encoded, json: Uint8Array): Split {
  if (json.length <= Limits.valueBytesMax) return { value: json, pieces: [] }
  const count = Math.ceil(json.length / pieceBytes)
  const head: Head = {
    id: reply.id,
    ...(reply._tag === "Chunk" && { requestId: reply.requestId, sequence: reply.sequence }),
    pieces: { count, digest: hash(json) }
  }
  const pieces = Array.from({ length: count }, (_, index) =>
    json.subarray(index * pieceBytes, (index + 1) * pieceBytes)
  )
  return { value: encodeJson(head), pieces }
}

/**
 * Writes the pieces of a reply, if the conditions in `guards` hold. Each piece is committed separately, even
 * inside `withTransaction`, because the pieces would not fit in one transaction. Returns the conditions under
 * which the caller may then write the `Head`, or `undefined` if a condition failed.
 */
export const write = Effect.fnUntraced(function* (
  { keys, store }: Parts,
  reply: Reply.Encoded,
  { pieces }: Split,
  guards: ReadonlyArray<Compare>
) {
  const compares = [...guards]
  const sequence = reply._tag === "Chunk" ? reply.sequence : undefined
  for (const [index, bytes] of pieces.entries()) {
    const key = keys.piece(reply.requestId, { sequence, index })
    const piece: Piece = { id: reply.id, base64: Buffer.from(bytes).toString("base64") }
    // If a concurrent writer has overwritten one of the earlier pieces, this transaction's conditions fail.
    const put = { compares: [...compares], operations: [putJson(key, piece)] }
    const { revision, succeeded } = yield* Writes.commit(store, put)
    if (!succeeded) return undefined
    compares.push({ _tag: "Revision", key, operator: "equal", revision })
  }
  return compares
})

/** Decodes a stored reply of any size. Returns `undefined` if the reply was removed during the read. */
export const read = Effect.fnUntraced(function* (
  { get, keys }: Parts,
  requestId: string,
  stored: StoredReply
) {
  const record = decodeJson<Reply.Encoded | Head>(stored)
  if (!("pieces" in record)) return record
  const pieces: Array<Uint8Array> = []
  for (let index = 0; index < record.pieces.count; index++) {
    const piece = yield* get(keys.piece(requestId, { sequence: record.sequence, index }))
    if (piece === undefined) break
    pieces.push(Buffer.from(decodeJson<Piece>(piece).base64, "base64"))
  }
  const value = Buffer.concat(pieces)
  if (hash(value) === record.pieces.digest) return decodeJson<Reply.Encoded>({ value })
  const head = yield* get(stored.key)
  if (head === undefined || head.revision !== stored.revision) return undefined
  return yield* new ReplyDamaged({ requestId })
})
