/**
 * Encodes the messages of the direct path, which carries puts, gets and ranges without the envelope and the
 * schemas of RPC (SPEC §9). Both kinds of message share one connection.
 *
 * Every RPC message is a frame (`FrameCollector`) of at least one byte. So an empty frame is free to mean
 * that the next frame is a direct message. A client sends a direct message only after the node has offered
 * the path.
 * Proof: `DirectMessage.test.ts`, and the fuzz test of every decoder.
 *
 * A message is `0 ‖ length(LEB128) ‖ kind(1) ‖ id(4) ‖ body`, with sizes in bytes. The client chooses the id
 * of a request, and the response repeats it. The bodies are:
 * - 1, writes: a `KvFrame` of writes.
 * - 2, gets: `flags(1)`, then a `KvFrame` of keys. Flag 1 is `stale`, and flag 2 is `withExpiry`.
 * - 3, cancellation: empty. The client no longer waits for the response.
 * - 4, answers: a `KvFrame` of answers.
 * - 5, refusal: a `KvFrame` with one failure. None of the calls was started.
 * - 6, defect: text in UTF-8. The outcome of the calls is unknown.
 * - 9, writes `withExpiry`: like 1. Only a node that announces a protocol number accepts this kind.
 * - 10, range, and 11, page: a `RangeFrame`. They need protocol 2.
 *
 * The messages of watches (SPEC §22) have a count instead of the id, and then that many ids of watches:
 * - 7, changes: the ids, then one `ChangeFrame` for all these watches.
 * - 8, acknowledgement: only the ids. Each id acknowledges one frame.
 */
import * as Result from "effect/Result"
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import { type Frames, frameBytesOf } from "./FrameCollector.ts"
import * as KvFrame from "./KvFrame.ts"
import * as RangeFrame from "./RangeFrame.ts"

export type Request = { readonly id: number } & (
  | {
      readonly _tag: "Writes"
      readonly writes: ReadonlyArray<KvFrame.Write>
      readonly withExpiry?: boolean
    }
  | {
      readonly _tag: "Gets"
      readonly keys: ReadonlyArray<Uint8Array>
      readonly stale: boolean
      readonly withExpiry?: boolean
    }
  | { readonly _tag: "Range"; readonly query: RangeFrame.Query }
  | { readonly _tag: "Cancellation" }
)

export type Response = { readonly id: number } & (
  | { readonly _tag: "Answers"; readonly answers: ReadonlyArray<KvFrame.Answer> }
  | { readonly _tag: "Page"; readonly page: RangeFrame.Page }
  | { readonly _tag: "Refusal"; readonly failure: KvFrame.CallFailure }
  | { readonly _tag: "Defect"; readonly cause: string }
)

export interface Changes {
  readonly _tag: "Changes"
  readonly ids: ReadonlyArray<number>
  readonly frame: Uint8Array
}

export interface Acknowledgement {
  readonly _tag: "Acknowledgement"
  readonly ids: ReadonlyArray<number>
}

export type DirectMessage = Request | Response | Changes | Acknowledgement

/** The maximum number of ids in one message. */
export const idsMax = 1_024
/** The maximum number of unacknowledged frames of one watch. */
export const unacknowledgedMax = 8

/** The largest id. */
export const idMax = 0xffff_ffff

const kinds = {
  Writes: 1,
  Gets: 2,
  Cancellation: 3,
  Answers: 4,
  Refusal: 5,
  Defect: 6,
  Changes: 7,
  Acknowledgement: 8,
  WritesWithExpiry: 9,
  Range: 10,
  Page: 11
} as const
const getFlags = { stale: 1, withExpiry: 2, all: 3 } as const
const headerBytes = 5
const none = new Uint8Array(0)

/** Returns the bytes to write to the connection, including the empty frame and the length. */
export function encode(message: DirectMessage): Buffer {
  const body = bodyOf(message)
  const ids = "ids" in message ? message.ids : []
  const page = message._tag === "Page" ? RangeFrame.encoderOf(message.page) : undefined
  const bodyBytes = page?.size ?? body.length
  let length = headerBytes + (message._tag === "Gets" ? 1 : 4 * ids.length) + bodyBytes
  const lengthBytes = Math.ceil((32 - Math.clz32(length)) / 7)
  const writer = ByteWriter.allocate(1 + lengthBytes + length).u8(0)
  for (; length >= 0x80; length >>>= 7) writer.u8((length & 0x7f) | 0x80)
  writer
    .u8(length)
    .u8(kinds[message._tag === "Writes" && message.withExpiry ? "WritesWithExpiry" : message._tag])
    .u32("ids" in message ? ids.length : message.id)
  for (const id of ids) writer.u32(id)
  if (message._tag === "Gets")
    writer.u8((message.stale ? getFlags.stale : 0) | (message.withExpiry ? getFlags.withExpiry : 0))
  page?.write(writer)
  return writer.bytes(body).done()
}

function bodyOf(message: DirectMessage): Uint8Array {
  switch (message._tag) {
    case "Writes":
      return KvFrame.encodeWrites(message.writes)
    case "Gets":
      return KvFrame.encodeKeys(message.keys)
    case "Range":
      return RangeFrame.encodeQuery(message.query)
    case "Page":
    case "Cancellation":
    case "Acknowledgement":
      return none
    case "Changes":
      return message.frame
    case "Answers":
      return KvFrame.encodeAnswers(message.answers)
    case "Refusal":
      return KvFrame.encodeAnswers([message.failure])
    case "Defect":
      return Buffer.from(message.cause)
  }
}

/** Decodes a {@link Part}. Keys, values and results are views of `bytes`, except in a page. */
export function decode(bytes: Uint8Array, rest: Part["rest"] = []): Decoded<DirectMessage> {
  const reader = new ByteReader("direct message", bytes)
  const kind = reader.choice(kinds.Writes, kinds.Page, "unknownTag")
  if (kind === kinds.Changes || kind === kinds.Acknowledgement) {
    const ids = Array.from({ length: reader.within("u32", 1, idsMax) }, () => reader.u32())
    return reader.end(
      kind === kinds.Changes
        ? { _tag: "Changes", ids, frame: reader.rest() }
        : { _tag: "Acknowledgement", ids }
    )
  }
  const id = reader.u32()
  if (kind === kinds.Range)
    return reader.end({ _tag: "Range", id, query: RangeFrame.readQuery(reader) })
  const flags = kind === kinds.Gets ? reader.choice(0, getFlags.all, "unknownFlag") : 0
  if (reader.isRefused || kind === kinds.Cancellation) {
    return reader.end({ _tag: "Cancellation", id })
  }
  const body = reader.rest()
  switch (kind) {
    case kinds.Writes:
    case kinds.WritesWithExpiry:
      return Result.map(KvFrame.decodeWrites(body), (writes) => ({
        _tag: "Writes",
        id,
        writes,
        ...(kind === kinds.WritesWithExpiry && { withExpiry: true })
      }))
    case kinds.Gets:
      return Result.map(KvFrame.decodeKeys(body), (keys) => ({
        _tag: "Gets",
        id,
        keys,
        stale: (flags & getFlags.stale) !== 0,
        ...((flags & getFlags.withExpiry) !== 0 && { withExpiry: true })
      }))
    case kinds.Answers:
      return Result.map(KvFrame.decodeAnswers(body), (answers) => ({
        _tag: "Answers",
        id,
        answers
      }))
    case kinds.Page:
      return Result.map(RangeFrame.decodePage([body, ...rest]), (page) => ({
        _tag: "Page",
        id,
        page
      }))
    case kinds.Refusal:
      return Result.flatMap(KvFrame.decodeAnswers(body), ([failure, ...others]) =>
        failure instanceof Error && others.length === 0
          ? Result.succeed({ _tag: "Refusal", id, failure })
          : reader.refused("outOfRange")
      )
    default:
      return Result.succeed({ _tag: "Defect", id, cause: body.toString() })
  }
}

/** One direct message without its length, or a run of RPC messages with their lengths. */
export interface Part {
  readonly isDirect: boolean
  readonly bytes: Uint8Array
  /** The further pieces of a page. */
  readonly rest?: ReadonlyArray<Uint8Array>
}

/** Separates the direct messages of one connection from its RPC messages, and keeps their order. Mutable. */
export class Splitter {
  private isDirectNext = false
  private isOversized = false

  /**
   * Splits whole frames, as `FrameCollector` returns them. A caller passes an incomplete frame only if that
   * frame is too large. Its bytes and all later bytes then go to the RPC parser, which rejects them.
   */
  split(frames: Frames): Array<Part> {
    if (!(frames instanceof Uint8Array)) return this.splitPieces(frames)
    const parts: Array<Part> = []
    let rpcFrom = 0
    const endRpcAt = (until: number) => {
      if (rpcFrom < until) parts.push({ isDirect: false, bytes: frames.subarray(rpcFrom, until) })
    }
    for (let from = 0; from < frames.length && !this.isOversized; ) {
      const until = from + (frameBytesOf(frames, from) ?? Number.POSITIVE_INFINITY)
      if (until > frames.length) this.isOversized = true
      else if (this.isDirectNext || frames[from] === 0) {
        endRpcAt(from)
        rpcFrom = until
        while (frames[from]! >= 0x80) from += 1
        if (this.isDirectNext)
          parts.push({ isDirect: true, bytes: detach(frames, from + 1, until) })
        this.isDirectNext = !this.isDirectNext
      }
      from = until
    }
    endRpcAt(frames.length)
    return parts
  }

  /** A page stays in its pieces, because its decoder copies it. */
  private splitPieces(pieces: ReadonlyArray<Uint8Array>): Array<Part> {
    const [first = none, ...rest] = pieces
    let from = 1
    while (first[from]! >= 0x80) from += 1
    const bytes = first.subarray(from + 1)
    const isPage = first[0] === 0 && bytes[0] === kinds.Page && bytes.length >= headerBytes
    return isPage && !this.isDirectNext && !this.isOversized
      ? [{ isDirect: true, bytes, rest }]
      : this.split(Buffer.concat(pieces))
  }
}

/** Copies a message that fills less than half of its buffer. A view would keep the whole buffer in memory. */
function detach(frames: Uint8Array, from: number, until: number): Uint8Array {
  // A stream of zeros is a stream of empty messages, which must not cost two arrays each.
  if (from === until) return none
  const bytes = frames.subarray(from, until)
  // A page's decoder keeps no view.
  if (bytes[0] === kinds.Page) return bytes
  return 2 * bytes.length < bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes
}
