/**
 * Encodes a range read and its page for the direct path (`DirectMessage`, SPEC §9).
 *
 * The node copies each value once, into the message. The client copies it once, out of the network's chunks.
 * Proof: `RangeFrame.test.ts`, and the fuzz test of every decoder.
 *
 * Shapes, with sizes in bytes. A block is `length(2) ‖ bytes`.
 * - query: `flags(1) ‖ limit(2) ‖ span` (`kv/Span`), then the blocks `continuation` and `viewId` (UTF-8),
 *   each only if its flag is set.
 * - page: `headLength(4) ‖ head`, then `key ‖ value` for each entry.
 * - head: `flags(1) ‖ revision(8)`, the block `continuation` if its flag is set, and `count(2)`. Each entry
 *   then has `keyLength(2) ‖ valueLength(4) ‖ revision(8) ‖ createRevision(8)`, and with the flag `lifetimes`
 *   a lifetime (`KvFrame`).
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import { PieceReader } from "../../base/bytes/PieceReader.ts"
import * as UnpooledBytes from "../../base/bytes/UnpooledBytes.ts"
import type { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Command from "../../store/kv/Command.ts"
import * as Span from "../../store/kv/Span.ts"
import type { KeyedValue } from "../../store/machine/ValueStore.ts"
import * as KvFrame from "./KvFrame.ts"

/** The fields are those of the RPC `KvRange`. */
export interface Query {
  readonly span: Span.Span
  readonly limit: number
  readonly stale: boolean
  readonly continuation?: Uint8Array
  readonly viewId?: string
  readonly withExpiry?: boolean
  readonly keysOnly?: boolean
  readonly reverse?: boolean
  readonly acceptsOverdue?: boolean
}

export interface Page {
  readonly entries: ReadonlyArray<KeyedValue>
  readonly revision: Revision
  readonly continuation?: Uint8Array
  readonly isReversed?: boolean
  /** Set by the decoder. The bytes are copies that nothing else refers to, so a program may have them. */
  readonly isOwn?: true
}

const queryFlags = {
  stale: 1,
  withExpiry: 2,
  keysOnly: 4,
  reverse: 8,
  acceptsOverdue: 16,
  continuation: 32,
  viewId: 64,
  all: 127
} as const
const pageFlags = { isReversed: 1, continuation: 2, lifetimes: 4, all: 7 } as const
const viewIdBytesMax = 64
const entryHeadBytes = 22

/** Whether this form can hold the request. Any other request uses RPC, which also words its refusal. */
export function canHold(request: Query & { readonly skipsDamaged?: boolean }): boolean {
  const { continuation, limit, skipsDamaged, span, viewId = "" } = request
  return (
    skipsDamaged !== true &&
    typeof viewId === "string" &&
    Buffer.byteLength(viewId) <= viewIdBytesMax &&
    (continuation === undefined || continuation instanceof Uint8Array) &&
    isSpan(span) &&
    Command.rangeRefusalOf({ continuation, limit, span }) === undefined
  )
}

/** A program without type checking can pass text, which the encoder would write as zeros. */
const isSpan = (span: Span.Span): boolean =>
  span._tag === "Prefix"
    ? span.prefix instanceof Uint8Array
    : span._tag === "Between" &&
      span.from instanceof Uint8Array &&
      (span.until === undefined || span.until instanceof Uint8Array)

export function encodeQuery(query: Query): Buffer {
  const { continuation, limit, span } = query
  const viewId = query.viewId === undefined ? undefined : Buffer.from(query.viewId)
  const flags =
    (query.stale ? queryFlags.stale : 0) |
    (query.withExpiry ? queryFlags.withExpiry : 0) |
    (query.keysOnly ? queryFlags.keysOnly : 0) |
    (query.reverse ? queryFlags.reverse : 0) |
    (query.acceptsOverdue ? queryFlags.acceptsOverdue : 0) |
    (continuation ? queryFlags.continuation : 0) |
    (viewId ? queryFlags.viewId : 0)
  const size = 3 + Span.bytesOf(span) + blockBytesOf(continuation) + blockBytesOf(viewId)
  const writer = ByteWriter.allocate(size).u8(flags).u16(limit)
  Span.write(writer, span)
  return writeBlock(writeBlock(writer, continuation), viewId).done()
}

/** The bounds are views of the message. */
export function readQuery(reader: ByteReader): Query {
  const flags = reader.choice(0, queryFlags.all, "unknownFlag")
  const has = (flag: number): boolean => (flags & flag) !== 0
  return {
    limit: reader.within("u16", 1, Limits.rangeEntriesMax),
    span: Span.read(reader),
    stale: has(queryFlags.stale),
    ...(has(queryFlags.withExpiry) && { withExpiry: true }),
    ...(has(queryFlags.keysOnly) && { keysOnly: true }),
    ...(has(queryFlags.reverse) && { reverse: true }),
    ...(has(queryFlags.acceptsOverdue) && { acceptsOverdue: true }),
    ...(has(queryFlags.continuation) && {
      continuation: reader.block("u16", 0, Limits.keyBytesMax)
    }),
    ...(has(queryFlags.viewId) && { viewId: reader.block("u16", 0, viewIdBytesMax).toString() })
  }
}

/** Returns the page's size, and the function that writes the page into its message. */
export function encoderOf(page: Page): {
  readonly size: number
  readonly write: (writer: ByteWriter) => void
} {
  const { continuation, entries, revision } = page
  const hasLifetimes = entries.some(({ lease }) => lease !== undefined)
  const flags =
    (page.isReversed ? pageFlags.isReversed : 0) |
    (continuation ? pageFlags.continuation : 0) |
    (hasLifetimes ? pageFlags.lifetimes : 0)
  let headBytes = 11 + blockBytesOf(continuation) + entries.length * entryHeadBytes
  let bodyBytes = 0
  for (const entry of entries) {
    if (hasLifetimes) headBytes += KvFrame.lifetimeBytesOf(entry)
    bodyBytes += entry.key.length + entry.value.length
  }
  const write = (writer: ByteWriter): void => {
    writeBlock(writer.u32(headBytes).u8(flags).u64(revision), continuation).u16(entries.length)
    for (const entry of entries) {
      writer.u16(entry.key.length).u32(entry.value.length)
      writer.u64(entry.revision).u64(entry.createRevision)
      if (hasLifetimes) KvFrame.writeLifetime(writer, entry)
    }
    for (const { key, value } of entries) writer.bytes(key).bytes(value)
  }
  return { size: 4 + headBytes + bodyBytes, write }
}

/** Decodes the page that consists of these pieces. The result shares no memory with them. */
export function decodePage(pieces: ReadonlyArray<Uint8Array>): Decoded<Page> {
  const body = new PieceReader(pieces)
  // A head that is cut short fails below, as `truncated`.
  const take = (length: number) => body.fill(Buffer.allocUnsafe(Math.min(length, body.remaining)))
  const head = new ByteReader("page", take(new ByteReader("page", take(4)).u32()))
  const flags = head.choice(0, pageFlags.all, "unknownFlag")
  const has = (flag: number): boolean => (flags & flag) !== 0
  const revision = head.u64() as Revision
  const continuation = has(pageFlags.continuation) && head.block("u16", 1, Limits.keyBytesMax)
  const count = head.count("u16", entryHeadBytes)
  const entries: Array<{ -readonly [Field in keyof KeyedValue]: KeyedValue[Field] }> = []
  const keyLengths: Array<number> = []
  const valueLengths: Array<number> = []
  let bodyBytes = 0
  for (let at = 0; at < count; at++) {
    keyLengths.push(head.within("u16", 1, Limits.keyBytesMax))
    valueLengths.push(head.u32())
    bodyBytes += keyLengths[at]! + valueLengths[at]!
    entries.push(readEntry(head, has(pageFlags.lifetimes)))
  }
  if (bodyBytes !== body.remaining)
    return head.refused(bodyBytes > body.remaining ? "truncated" : "trailingBytes")
  const values = UnpooledBytes.allocateAll(valueLengths)
  for (let at = 0; at < count; at++) {
    entries[at]!.key = body.fill(Buffer.allocUnsafeSlow(keyLengths[at]!))
    entries[at]!.value = body.fill(values[at]!)
  }
  return head.end({
    entries,
    revision,
    isOwn: true,
    ...(continuation && { continuation: UnpooledBytes.copyOf(continuation) }),
    ...(has(pageFlags.isReversed) && { isReversed: true })
  })
}

const none = new Uint8Array(0)

/** Reads an entry without its key and its value. */
function readEntry(head: ByteReader, hasLifetime: boolean): KeyedValue {
  const revision = head.u64() as Revision
  const createRevision = head.u64() as Revision
  if (!hasLifetime) return { key: none, value: none, revision, createRevision }
  const { expiresAt, lease = null } = KvFrame.readLifetime(head)
  return expiresAt === undefined
    ? { key: none, value: none, revision, createRevision, lease }
    : { key: none, value: none, revision, createRevision, lease, expiresAt }
}

const blockBytesOf = (bytes: Uint8Array | undefined): number =>
  bytes === undefined ? 0 : 2 + bytes.length

const writeBlock = (writer: ByteWriter, bytes: Uint8Array | undefined): ByteWriter =>
  bytes === undefined ? writer : writer.u16(bytes.length).bytes(bytes)
