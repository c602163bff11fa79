/**
 * Encodes the writer registry as records in the table `writers`. Every snapshot includes these records
 * (SPEC §6, §8, §16).
 *
 * A *writer* is a node that encrypts log entries. A *row* holds one writer's restart counters (epochs) for
 * one raft data key. Each writer and each row is a separate record, so a registration writes at most two
 * small records. The function {@link changed} returns the changed records. The checksum of a record also
 * covers the record's key in the table.
 * Proof: `WriterRecord.test.ts`.
 *
 * Shapes (numbers in parentheses are sizes in bytes):
 * - a writer: the key is `0x01 ‖ writerId(2)`, and the value is `version 0x01 ‖ nodeNameLength(1) ‖ nodeName
 *   ‖ incarnation(16) ‖ checksum(4)`
 * - a row: the key is `0x02 ‖ keyId(4) ‖ writerId(2)`, and the value is `version 0x01 ‖ firstEpoch(2) ‖
 *   lastEpoch(2) ‖ openingId(16) ‖ checksum(4)`
 */
import * as Result from "effect/Result"
import { asBuffer, ByteReader } from "../base/bytes/ByteReader.ts"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId, KeyId, LocalEpoch, OpeningId, WriterId } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import * as WriterIdentity from "./WriterIdentity.ts"
import * as WriterRegistry from "./WriterRegistry.ts"

/** One record of the table. */
export interface TableRecord {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

const version = 0x01
const prefixes = { writer: 0x01, row: 0x02 } as const

/** Returns the new and changed records. The registry `after` must be a later version of `before`. */
export function changed(
  groupId: GroupId,
  before: WriterRegistry.WriterRegistry,
  after: WriterRegistry.WriterRegistry
): ReadonlyArray<TableRecord> {
  const knownRows = new Set(before.rows)
  return [
    ...after.writers.slice(before.writers.length).map((writer) => writerRecord(groupId, writer)),
    ...after.rows.filter((row) => !knownRows.has(row)).map((row) => rowRecord(groupId, row))
  ]
}

/** Decodes the whole table from records in any order. A gap in the writer ids fails as `missing`. */
export function decodeTable(
  groupId: GroupId,
  records: Iterable<TableRecord>
): Result.Result<WriterRegistry.WriterRegistry, RecordCorrupted> {
  const writers: Array<WriterRegistry.Writer> = []
  const rows: Array<WriterRegistry.Row> = []
  for (const { key, value } of records) {
    const identity = identityOf(groupId, key)
    const decoded = Record.decodeAs(identity, value, (reader) => readRecord(key, reader))
    if (Result.isFailure(decoded)) return Result.fail(decoded.failure)
    if ("keyId" in decoded.success) rows.push(decoded.success)
    else writers.push(decoded.success)
  }
  writers.sort((a, b) => a.writerId - b.writerId)
  rows.sort(WriterRegistry.compareRows)
  const isComplete =
    writers.every(({ writerId }, position) => writerId === position + 1) &&
    rows.every(({ writerId }) => writerId <= writers.length)
  return isComplete
    ? Result.succeed({ writers, rows })
    : Record.corrupted({ label: "writers", groupId }, "missing")
}

function writerRecord(groupId: GroupId, writer: WriterRegistry.Writer): TableRecord {
  const key = ByteWriter.allocate(3).u8(prefixes.writer).u16(writer.writerId).done()
  const body = ByteWriter.allocate(1 + WriterIdentity.bytesOf(writer)).u8(version)
  const value = Record.encode(identityOf(groupId, key), WriterIdentity.write(body, writer).done())
  return { key, value }
}

function rowRecord(groupId: GroupId, row: WriterRegistry.Row): TableRecord {
  const key = ByteWriter.allocate(7).u8(prefixes.row).u32(row.keyId).u16(row.writerId).done()
  const body = writeEpochs(ByteWriter.allocate(21).u8(version), row).done()
  return { key, value: Record.encode(identityOf(groupId, key), body) }
}

function readRecord(
  key: Uint8Array,
  reader: ByteReader
): WriterRegistry.Writer | WriterRegistry.Row {
  const keyReader = new ByteReader("key of a writer record", key)
  const isRow = keyReader.within("u8", prefixes.writer, prefixes.row) === prefixes.row
  const keyId = (isRow ? keyReader.within("u32", 1, 0xffffffff) : 0) as KeyId
  const writerId = keyReader.within("u16", 1, Limits.writerIdMax) as WriterId
  const decodedKey = keyReader.end({ keyId, writerId })
  if (Result.isFailure(decodedKey)) reader.refuse(decodedKey.failure.reason)
  reader.version(version)
  return isRow
    ? { keyId, writerId, ...readEpochs(reader) }
    : { writerId, ...WriterIdentity.read(reader) }
}

const writeEpochs = (writer: ByteWriter, row: WriterRegistry.Row): ByteWriter =>
  writer.u16(row.firstEpoch).u16(row.lastEpoch).hex128(row.openingId)

function readEpochs(reader: ByteReader): Omit<WriterRegistry.Row, keyof WriterRegistry.RowKey> {
  const firstEpoch = reader.within("u16", 1, Limits.localEpochMax) as LocalEpoch
  const lastEpoch = reader.within("u16", firstEpoch, Limits.localEpochMax) as LocalEpoch
  return { firstEpoch, lastEpoch, openingId: reader.hex128() as OpeningId }
}

const identityOf = (groupId: GroupId, key: Uint8Array): Record.Identity => ({
  label: `writers/${asBuffer(key).toString("hex")}`,
  groupId
})
