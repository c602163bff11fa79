/**
 * Encodes and decodes a snapshot as a stream of checksummed chunks. A snapshot holds all rows of the state at
 * one applied index (SPEC §16).
 *
 * The rows are exact copies of the rows in the state environment. They include the stored values (sealed or
 * plaintext), the wrapped data keys, the writer registry, the sessions and the members.
 *
 * The sender and the receiver each hold one chunk at a time. The decoder fails if a chunk is missing or
 * belongs to another snapshot, or if a row is duplicated or out of order. A stream is complete only once its
 * end marker has arrived.
 * Proof: `SnapshotStream.test.ts`.
 *
 * Layout (the numbers in parentheses are sizes in bytes):
 * - Stream: a {@link SnapshotHeader}, then the chunks.
 * - Chunk: `payloadLength(4) ‖ number(4) ‖ payload ‖ checksum(4)`. The checksum is the CRC-32 of
 *   `"sealog/snapshot" ‖ header ‖ number ‖ payload`.
 * - All payloads, joined together: `term(8)`, then the rows, then the end marker `0xff ‖ rowCount(8)`.
 * - Row: `table(1) ‖ keyLength(2) ‖ key ‖ valueLength(4) ‖ value`. A row is never split across chunks.
 *
 * The rows are sorted by table number, then by ascending key. The tables are numbered from 1 to 8, in this
 * order: `applied`, `sidecar`, `members`, `writers`, `sessions`, `kv`, `leases`, `history`.
 */
import { crc32 } from "node:zlib"
import * as Result from "effect/Result"
import { ByteQueue } from "../../base/bytes/ByteQueue.ts"
import { ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import { keyBytesMax, type Row, type Table } from "../../storage/StateTransaction.ts"
import { corrupted, type SnapshotCorrupted, type SnapshotVersionUnknown } from "./Errors.ts"
import * as SnapshotHeader from "./SnapshotHeader.ts"

/** The position in the log that a snapshot represents. */
export interface SnapshotOf extends SnapshotHeader.SnapshotHeader {
  /** The term of the entry at index `ceiling`. */
  readonly term: Term
}

/** A row with its table. */
export interface TableRow extends Row {
  readonly table: Table
}

/**
 * The order of the tables in a snapshot. The metadata tables come first, because a reader needs them first.
 */
export const tablesInOrder: ReadonlyArray<Table> = [
  "applied",
  "sidecar",
  "members",
  "writers",
  "sessions",
  "kv",
  "leases",
  "history"
]

const endMark = 0xff
const rowHeaderBytes = 7
const chunkHeaderBytes = 8
const checksumBytes = 4

/** A chunk ends with the first row that brings its payload to this size or more. */
const chunkBytes = 256 * Limits.kibibyte
/** The size limit of a chunk's payload: `chunkBytes` plus the size of the largest possible row. */
const payloadBytesMax = chunkBytes + rowHeaderBytes + keyBytesMax + Limits.stateValueBytesMax

const pieceBytesMax = 4 * Limits.mebibyte

/** Cuts a chunk with a very large row, so that each piece fits in a frame of a file or of an RPC. */
export const cutChunk = <Bytes extends Uint8Array>(chunk: Bytes): Array<Bytes> =>
  Array.from(
    { length: Math.max(1, Math.ceil(chunk.length / pieceBytesMax)) },
    (_, at) => chunk.subarray(at * pieceBytesMax, (at + 1) * pieceBytesMax) as Bytes
  )

/** Encodes one snapshot. Mutable. Add the rows in the order of `tablesInOrder`, then by ascending key. */
export class SnapshotEncoder {
  /** The first bytes of the stream. */
  readonly header: Buffer
  private parts: Array<Buffer> = []
  private partBytes = 0
  private chunkNumber = 0
  private rowCount = 0

  constructor({ term, ...header }: SnapshotOf) {
    this.header = SnapshotHeader.encode(header)
    this.addPart(ByteWriter.allocate(8).u64(term).done())
  }

  /** Adds a row. If the current chunk is now full, returns that chunk. */
  add({ key, table, value }: TableRow): Buffer | undefined {
    invariant(value.length <= Limits.stateValueBytesMax, "a value of the state is within its limit")
    const row = ByteWriter.allocate(rowHeaderBytes + key.length + value.length)
      .u8(tablesInOrder.indexOf(table) + 1)
      .u16(key.length)
      .bytes(key)
      .u32(value.length)
      .bytes(value)
      .done()
    this.rowCount += 1
    this.addPart(row)
    return this.partBytes >= chunkBytes ? this.chunk() : undefined
  }

  /** Returns the last chunk. */
  end(): Buffer {
    this.addPart(ByteWriter.allocate(9).u8(endMark).u64(this.rowCount).done())
    return this.chunk()
  }

  private addPart(part: Buffer): void {
    this.parts.push(part)
    this.partBytes += part.length
  }

  private chunk(): Buffer {
    const number = this.chunkNumber++
    const payload = Buffer.concat(this.parts)
    this.parts = []
    this.partBytes = 0
    return ByteWriter.allocate(chunkHeaderBytes + payload.length + checksumBytes)
      .u32(payload.length)
      .u32(number)
      .bytes(payload)
      .u32(checksumOf(this.header, number, payload))
      .done()
  }
}

type Refusal = SnapshotCorrupted | SnapshotVersionUnknown

/** Decodes one snapshot, which may arrive in pieces of any size. Mutable. Do not use it after a failure. */
export class SnapshotDecoder {
  private readonly waiting = new ByteQueue()
  private chunkNumber = 0
  private rowCount = 0
  private last: { readonly table: number; readonly key: Buffer } | undefined = undefined
  private header: { readonly bytes: Buffer; readonly is: SnapshotHeader.SnapshotHeader } | undefined
  private term: Term | undefined = undefined
  private ended = false

  /** The snapshot's position, available once its first chunk has arrived. */
  get of(): SnapshotOf | undefined {
    const { header, term } = this
    return header === undefined || term === undefined ? undefined : { ...header.is, term }
  }

  /** True once the stream's end marker has arrived. Only a complete snapshot may be installed. */
  get isComplete(): boolean {
    return this.ended && this.waiting.length === 0
  }

  /** Consumes the bytes, and returns the rows of every chunk that is now complete. */
  push(bytes: Uint8Array): Result.Result<ReadonlyArray<TableRow>, Refusal> {
    const { waiting } = this
    waiting.push(bytes)
    const rows: Array<TableRow> = []
    const refusal = this.header === undefined ? this.readHeader() : undefined
    if (refusal !== undefined) return Result.fail(refusal)
    while (this.header !== undefined) {
      if (waiting.length < 4) return Result.succeed(rows)
      const length = waiting.peek(4).readUInt32BE(0)
      if (this.ended) return corrupted("afterEnd")
      if (length > payloadBytesMax) return corrupted("outOfRange")
      const size = chunkHeaderBytes + length + checksumBytes
      if (waiting.length < size) return Result.succeed(rows)
      const chunkRows = this.readChunk(waiting.take(size), this.header.bytes)
      if (Result.isFailure(chunkRows)) return Result.fail(chunkRows.failure)
      // Do not use `push(...rows)`: a chunk may hold more rows than the limit on function arguments.
      for (const row of chunkRows.success) rows.push(row)
    }
    return Result.succeed(rows)
  }

  /** Tries to read the header. A header that has only partly arrived is not an error. */
  private readHeader(): Refusal | undefined {
    const { waiting } = this
    const decoded = SnapshotHeader.decode(waiting.peek(waiting.length))
    if (Result.isSuccess(decoded)) {
      const { bodyFrom, header } = decoded.success
      this.header = { bytes: waiting.take(bodyFrom), is: header }
      return undefined
    }
    const { failure } = decoded
    const isShort = failure._tag === "SnapshotCorrupted" && failure.reason === "truncated"
    return isShort && waiting.length < SnapshotHeader.bytesMax ? undefined : failure
  }

  private readChunk(
    chunk: Buffer,
    header: Buffer
  ): Result.Result<ReadonlyArray<TableRow>, SnapshotCorrupted> {
    const number = chunk.readUInt32BE(4)
    const payload = chunk.subarray(chunkHeaderBytes, chunk.length - checksumBytes)
    if (number !== this.chunkNumber) return corrupted("chunkMissing")
    const checksum = chunk.readUInt32BE(chunk.length - checksumBytes)
    if (checksum !== checksumOf(header, number, payload)) return corrupted("checksumMismatch")
    this.chunkNumber += 1
    if (number > 0) return this.readRows(payload)
    const reader = new ByteReader("snapshot", payload.subarray(0, 8))
    const term = reader.end(reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as Term)
    if (Result.isFailure(term)) return corrupted("outOfRange")
    this.term = term.success
    return this.readRows(payload.subarray(8))
  }

  private readRows(payload: Buffer): Result.Result<ReadonlyArray<TableRow>, SnapshotCorrupted> {
    const reader = new ByteReader("snapshot", payload)
    const rows: Array<TableRow> = []
    while (reader.remaining > 0 && !reader.isRefused) {
      if (reader.peekU8() === endMark) return this.readEnd(reader, rows)
      const table = reader.choice(1, tablesInOrder.length, "unknownTag")
      const key = reader.block("u16", 1, keyBytesMax)
      const value = reader.block("u32", 0, Limits.stateValueBytesMax)
      if (reader.isRefused) break
      if (!this.isNext(table, key)) return corrupted("notCanonical")
      this.rowCount += 1
      rows.push({ table: tablesInOrder[table - 1]!, key, value })
    }
    return reader.isRefused ? corrupted("malformed") : Result.succeed(rows)
  }

  private isNext(table: number, key: Buffer): boolean {
    const { last } = this
    this.last = { table, key }
    if (last === undefined || table > last.table) return true
    return table === last.table && Buffer.compare(key, last.key) > 0
  }

  private readEnd(
    reader: ByteReader,
    rows: ReadonlyArray<TableRow>
  ): Result.Result<ReadonlyArray<TableRow>, SnapshotCorrupted> {
    reader.u8()
    const rowCount = reader.u64()
    if (Result.isFailure(reader.end(rowCount))) return corrupted("malformed")
    if (rowCount !== this.rowCount) return corrupted("rowsMissing")
    this.ended = true
    return Result.succeed(rows)
  }
}

const labelChecksum = crc32("sealog/snapshot")

function checksumOf(header: Buffer, number: number, payload: Buffer): number {
  const place = Buffer.allocUnsafe(4)
  place.writeUInt32BE(number)
  return crc32(payload, crc32(place, crc32(header, labelChecksum)))
}
