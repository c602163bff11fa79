/** Whole files and streams: a snapshot, its header, the head of an LMDB file, a KEK (SPEC §4, §8, §16). */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { crc32 } from "node:zlib"
import * as Result from "effect/Result"
import * as KekContent from "../../../src/domain/encryption/KekContent.ts"
import type { LogIndex, Term } from "../../../src/domain/Ids.ts"
import * as SnapshotHeader from "../../../src/domain/replication/snapshot/SnapshotHeader.ts"
import {
  SnapshotDecoder,
  SnapshotEncoder,
  type TableRow
} from "../../../src/domain/replication/snapshot/SnapshotStream.ts"
import * as LmdbHeader from "../../../src/layers/storage/LmdbHeader.ts"
import { type Decoder, piecesOf, refused, type Verdict } from "../Decoder.ts"
import { codec } from "./Codec.ts"
import * as SnapshotFileDecoder from "./SnapshotFileDecoder.ts"

const header = (cutover: number) => ({ ceiling: 9 as LogIndex, cutover: cutover as LogIndex })

/** Has no `encode`: the decoder ignores the bytes after the header, and fields from later releases. */
const headerDecoder: Decoder = codec({
  name: "snapshot-header",
  modules: ["domain/replication/snapshot/SnapshotHeader.ts"],
  seeds: [0, 4].map((cutover) => SnapshotHeader.encode(header(cutover))),
  refusals: ["SnapshotCorrupted", "SnapshotVersionUnknown"],
  decode: SnapshotHeader.decode
})

const rows: ReadonlyArray<TableRow> = [
  { table: "applied", key: Buffer.of(1), value: Buffer.from("applied") },
  { table: "sidecar", key: Buffer.of(1), value: Buffer.from("sidecar") },
  { table: "kv", key: Buffer.from("a"), value: Buffer.from("1") },
  { table: "kv", key: Buffer.from("b"), value: Buffer.alloc(40, 2) }
]

const chunkOverhead = 12

/** Returns `headerLength(1) ‖ header ‖ payload`, which {@link sealedStream} turns into a stream. */
function streamSeed(cutover: number): Buffer {
  const encoder = new SnapshotEncoder({ ...header(cutover), term: 3 as Term })
  for (const row of rows) encoder.add(row)
  const chunk = encoder.end()
  const payload = chunk.subarray(8, chunk.length - 4)
  return Buffer.concat([Buffer.of(encoder.header.length), encoder.header, payload])
}

/** Splits the payload at row boundaries into up to three chunks, with valid numbers and checksums. */
function sealedStream(input: Uint8Array): Uint8Array {
  const bytes = Buffer.from(input)
  const headerBytes = bytes.subarray(1, 1 + (bytes[0] ?? 0))
  const payload = bytes.subarray(1 + headerBytes.length)
  const chunkCount = 1 + (payload.length % 3)
  const parts: Array<Buffer> = [headerBytes]
  let from = 0
  for (let number = 0; number < chunkCount; number++) {
    const share = Math.ceil(((number + 1) * payload.length) / chunkCount)
    const until = number + 1 === chunkCount ? payload.length : rowEnd(payload, share)
    parts.push(chunkOf(headerBytes, number, payload.subarray(from, until)))
    from = until
  }
  return Buffer.concat(parts)
}

/** Returns the end of the row that contains the offset `at`. */
function rowEnd(payload: Buffer, at: number): number {
  let end = 8
  while (end < at) {
    if (end + 3 > payload.length) return payload.length
    const valueAt = end + 3 + payload.readUInt16BE(end + 1)
    if (valueAt + 4 > payload.length) return payload.length
    end = valueAt + 4 + payload.readUInt32BE(valueAt)
  }
  return Math.min(end, payload.length)
}

function chunkOf(headerBytes: Buffer, number: number, payload: Buffer): Buffer {
  const chunk = Buffer.alloc(chunkOverhead + payload.length)
  chunk.writeUInt32BE(payload.length, 0)
  chunk.writeUInt32BE(number, 4)
  payload.copy(chunk, 8)
  const place = chunk.subarray(4, 8)
  const prefixChecksum = crc32(place, crc32(headerBytes, crc32("sealog/snapshot")))
  chunk.writeUInt32BE(crc32(payload, prefixChecksum), 8 + payload.length)
  return chunk
}

/** Builds about as many minimal rows as fit in one chunk. */
function smallestRows(): Buffer {
  // This count makes the length a multiple of three, so `sealedStream` makes a single chunk.
  const count = 838_000
  const payload = Buffer.alloc(8 + 10 * count)
  payload.writeUInt8(3, 7)
  for (let at = 0; at < count; at++) {
    const from = 8 + 10 * at
    payload.writeUInt8(6, from)
    payload.writeUInt16BE(3, from + 1)
    payload.writeUIntBE(at, from + 3, 3)
  }
  const headerBytes = SnapshotHeader.encode(header(0))
  return Buffer.concat([Buffer.of(headerBytes.length), headerBytes, payload])
}

function readStream(pieces: ReadonlyArray<Uint8Array>): Verdict {
  const decoder = new SnapshotDecoder()
  const decodedRows: Array<TableRow> = []
  for (const piece of pieces) {
    const result = decoder.push(piece)
    if (Result.isFailure(result)) return refused(result.failure)
    for (const row of result.success) decodedRows.push(row)
  }
  const { of } = decoder
  const kind = `${of !== undefined} ${decoder.isComplete} ${Math.min(5, decodedRows.length)}`
  if (!decoder.isComplete || of === undefined)
    return { _tag: "Accepted", kind, spelling: undefined }
  return {
    _tag: "Accepted",
    kind,
    spelling: Buffer.concat(decodedRows.flatMap(({ key, value }) => [key, value]))
  }
}

const streamDecoder: Decoder = {
  name: "snapshot-stream",
  modules: ["domain/replication/snapshot/SnapshotStream.ts"],
  seeds: [0, 4].map(streamSeed),
  extremes: () => [smallestRows()],
  seal: sealedStream,
  refusals: ["SnapshotCorrupted", "SnapshotVersionUnknown"],
  run: (bytes, random) => {
    const whole = readStream([bytes])
    const inPieces = readStream(piecesOf(bytes, random))
    const isSame =
      whole._tag === "Accepted" && inPieces._tag === "Accepted"
        ? whole.kind === inPieces.kind &&
          Buffer.compare(whole.spelling ?? bytes, inPieces.spelling ?? bytes) === 0
        : JSON.stringify(whole) === JSON.stringify(inPieces)
    if (!isSame)
      return { _tag: "Contradiction", says: "the verdict changes when the input arrives in pieces" }
    // The writer chooses the chunk boundaries, so a stream has no canonical encoding.
    return whole._tag === "Accepted" ? { ...whole, spelling: undefined } : whole
  }
}

/** The file for the LMDB decoder, in a temporary directory that is created on first use. */
let path: string | undefined
function headPath(): string {
  if (path === undefined) {
    const folder = mkdtempSync(join(tmpdir(), "sealog-fuzz-"))
    process.once("exit", () => rmSync(folder, { recursive: true, force: true }))
    path = join(folder, "data.mdb")
  }
  return path
}

/** Builds two meta pages, each with a page size and a transaction id. The second is the newer. */
function lmdbHead(): Buffer {
  const file = Buffer.alloc(2 * 512)
  for (const [transaction, at] of [0, 512].entries()) {
    file.writeUInt32LE(512, at + 48)
    file.writeUInt32LE(transaction, at + 152)
  }
  return file
}

const lmdbDecoder: Decoder = {
  name: "lmdb-header",
  modules: ["layers/storage/LmdbHeader.ts"],
  seeds: [lmdbHead()],
  refusals: ["damaged"],
  run: (bytes) => {
    writeFileSync(headPath(), bytes)
    try {
      LmdbHeader.check(headPath(), "log")
      return { _tag: "Accepted", kind: "", spelling: undefined }
    } catch (cause) {
      // By contract, `check` reports damage by throwing this sentence.
      const damage = /is damaged \((.*)\); /.exec(String(cause))?.[1]
      if (damage === undefined) throw cause
      return { _tag: "Refused", refusal: "damaged", reached: damage.slice(0, 20) }
    }
  }
}

const kek = Buffer.from("fbefbe3e00ff7f80".repeat(4), "hex")

/** A KEK has many valid encodings. */
const kekDecoder: Decoder = {
  name: "kek-content",
  modules: ["domain/encryption/KekContent.ts"],
  seeds: [
    kek,
    Buffer.from(`${kek.toString("hex")}\n`),
    Buffer.from(kek.toString("base64")),
    Buffer.from(`\ufeff${kek.toString("base64url")}\r\n`, "utf16le")
  ],
  refusals: ["wrongSize", "notBase64"],
  run: (bytes) => {
    const result = KekContent.decode(bytes)
    if (Result.isFailure(result)) {
      const { detail, reason } = result.failure
      return { _tag: "Refused", refusal: reason, reached: detail.replace(/\d+/g, "") }
    }
    return result.success.length === 32
      ? { _tag: "Accepted", kind: "", spelling: undefined }
      : { _tag: "Contradiction", says: `a key of ${result.success.length} bytes` }
  }
}

export const decoders: ReadonlyArray<Decoder> = [
  headerDecoder,
  streamDecoder,
  SnapshotFileDecoder.decoder,
  lmdbDecoder,
  kekDecoder
]
