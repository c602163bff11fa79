/**
 * Encodes the results of KV requests. The encoded result of a write is stored in the client's session, and is
 * returned again if the client repeats the write (SPEC §7).
 *
 * Proof: `Result.test.ts`.
 *
 * Shape: `tag(1)`, then the fields for that tag. Numbers in parentheses are sizes in bytes.
 * - 1, written: `revision(8)`
 * - 2, deleted: `revision(8) ‖ deleted(1)`
 * - 3, found: `revision(8) ‖ createRevision(8) ‖ value`
 * - 4, not found: no fields
 * - 5, a page of a range: `revision(8) ‖ isComplete(1) ‖ count(4)`, then
 *   `keyLength(2) ‖ key ‖ revision(8) ‖ createRevision(8) ‖ length(4) ‖ value` for each entry
 * - 6, a transaction: `succeeded(1) ‖ revision(8) ‖ count(1)`, then `length(4) ‖ result` for each operation.
 *   Each `result` has a tag from 1 to 4.
 * - 7, a transaction that reads too much: no fields
 * - 8, an unknown lease: `leaseId(16)`
 * - 9, a full lease: `leaseId(16)`
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LeaseId, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { KeyedValue, StoredValue } from "../machine/ValueStore.ts"

/** The result of an operation on one key, alone or in a transaction. */
export type KeyResult =
  | { readonly _tag: "Written"; readonly revision: Revision }
  /** `revision` is the store's revision after the delete. It does not advance if nothing was deleted. */
  | { readonly _tag: "Deleted"; readonly revision: Revision; readonly deleted: boolean }
  | { readonly _tag: "Found"; readonly found: StoredValue }
  | { readonly _tag: "NotFound" }

/** One page of a range. */
export interface Entries {
  readonly _tag: "Entries"
  /**
   * The store's revision at the time of the read. If two pages have the same revision, the store did not
   * change between them.
   */
  readonly revision: Revision
  /**
   * Whether this is the last page. If more entries follow, this page has at least one entry. Pass the page's
   * last key as the `continuation` of the next request.
   */
  readonly isComplete: boolean
  readonly entries: ReadonlyArray<KeyedValue>
}

/**
 * The result of a transaction: whether all conditions were true, and the result of each executed operation.
 */
export interface TxnDone {
  readonly _tag: "TxnDone"
  /** True if all conditions were met and `onSuccess` ran. False if `onFailure` ran. */
  readonly succeeded: boolean
  /** The store's revision after the transaction. */
  readonly revision: Revision
  /** One result for each operation of the branch that ran, in the same order. */
  readonly results: ReadonlyArray<KeyResult>
}

/** The result of any request. */
export type KvResult =
  | KeyResult
  | Entries
  | TxnDone
  /** The transaction would read more than the size limit allows. Nothing was changed. */
  | { readonly _tag: "TxnReadTooLarge" }
  /** A put or a transaction used a lease that is unknown or full. Nothing was changed. */
  | LeaseRefused

export interface LeaseRefused {
  readonly _tag: "LeaseUnknown" | "LeaseFull"
  readonly leaseId: LeaseId
}

const tags = {
  Written: 1,
  Deleted: 2,
  Found: 3,
  NotFound: 4,
  Entries: 5,
  TxnDone: 6,
  TxnReadTooLarge: 7,
  LeaseUnknown: 8,
  LeaseFull: 9
} as const
/** The encoded size of a range entry, not counting its key and value. */
const entryOverheadBytes = 22

/** Encodes the result with a single allocation. */
export function encode(result: KvResult): Buffer {
  const writer = ByteWriter.allocate(bytesOf(result))
  write(writer, result)
  return writer.done()
}

/** Decodes a result. The returned keys and values share memory with `bytes`. */
export function decode(bytes: Uint8Array): Decoded<KvResult> {
  const reader = new ByteReader("KV result", bytes)
  switch (reader.peekU8()) {
    case tags.Entries:
      return reader.end(readEntries(reader))
    case tags.TxnDone:
      return reader.end(readTxnDone(reader))
    case tags.TxnReadTooLarge:
      reader.u8()
      return reader.end({ _tag: "TxnReadTooLarge" })
    case tags.LeaseUnknown:
    case tags.LeaseFull: {
      const _tag = reader.u8() === tags.LeaseFull ? "LeaseFull" : "LeaseUnknown"
      return reader.end({ _tag, leaseId: reader.hex128() as LeaseId })
    }
    default:
      return reader.end(readKeyResult(reader, reader.remaining))
  }
}

/** Returns the size of the encoded result. */
export function bytesOf(result: KvResult): number {
  switch (result._tag) {
    case "Written":
      return 9
    case "Deleted":
      return 10
    case "Found":
      return 17 + result.found.value.length
    case "NotFound":
    case "TxnReadTooLarge":
      return 1
    case "LeaseUnknown":
    case "LeaseFull":
      return 17
    case "Entries":
      return result.entries.reduce(
        (bytes, { key, value }) => bytes + entryOverheadBytes + key.length + value.length,
        14
      )
    case "TxnDone":
      return result.results.reduce((bytes, keyResult) => bytes + 4 + bytesOf(keyResult), 11)
  }
}

function write(writer: ByteWriter, result: KvResult): void {
  writer.u8(tags[result._tag])
  switch (result._tag) {
    case "Written":
      writer.u64(result.revision)
      return
    case "Deleted":
      writer.u64(result.revision).u8(result.deleted ? 1 : 0)
      return
    case "Found":
      writeRevisions(writer, result.found).bytes(result.found.value)
      return
    case "NotFound":
    case "TxnReadTooLarge":
      return
    case "LeaseUnknown":
    case "LeaseFull":
      writer.hex128(result.leaseId)
      return
    case "Entries":
      writer.u64(result.revision).u8(result.isComplete ? 1 : 0)
      writer.u32(result.entries.length)
      for (const entry of result.entries) writeEntry(writer, entry)
      return
    case "TxnDone":
      writer
        .u8(result.succeeded ? 1 : 0)
        .u64(result.revision)
        .u8(result.results.length)
      for (const keyResult of result.results) write(writer.u32(bytesOf(keyResult)), keyResult)
  }
}

/** Reads a result that must be exactly `size` bytes long. */
function readKeyResult(reader: ByteReader, size: number): KeyResult {
  const expectedSize = [0, 9, 10, 17, 1][reader.peekU8()]
  const tag = reader.u8()
  if (expectedSize === undefined || expectedSize === 0) reader.refuse("unknownTag")
  else if (size < expectedSize) reader.refuse("truncated")
  else if (size > expectedSize && tag !== tags.Found) reader.refuse("trailingBytes")
  switch (tag) {
    case tags.Written:
      return { _tag: "Written", revision: readRevision(reader) }
    case tags.Deleted:
      return {
        _tag: "Deleted",
        revision: readRevision(reader),
        deleted: reader.within("u8", 0, 1) === 1
      }
    case tags.Found: {
      const revisions = readRevisions(reader)
      return { _tag: "Found", found: { ...revisions, value: reader.bytes(size - 17) } }
    }
    default:
      return { _tag: "NotFound" }
  }
}

function readEntries(reader: ByteReader): Entries {
  reader.u8()
  const revision = readRevision(reader)
  const isComplete = reader.within("u8", 0, 1) === 1
  const count = reader.count("u32", entryOverheadBytes + 1)
  const entries: Array<KeyedValue> = []
  for (let at = 0; at < count && !reader.isRefused; at++) {
    const key = reader.block("u16", 1, Limits.keyBytesMax)
    const revisions = readRevisions(reader)
    entries.push({ key, ...revisions, value: reader.block("u32", 0, Limits.valueBytesMax) })
  }
  return { _tag: "Entries", revision, isComplete, entries }
}

function readTxnDone(reader: ByteReader): TxnDone {
  reader.u8()
  const succeeded = reader.within("u8", 0, 1) === 1
  const revision = readRevision(reader)
  const count = reader.count("u8", 5)
  const results: Array<KeyResult> = []
  for (let at = 0; at < count && !reader.isRefused; at++) {
    results.push(readKeyResult(reader, reader.within("u32", 1, reader.remaining)))
  }
  return { _tag: "TxnDone", succeeded, revision, results }
}

const writeEntry = (writer: ByteWriter, entry: KeyedValue): ByteWriter =>
  writeRevisions(writer.u16(entry.key.length).bytes(entry.key), entry)
    .u32(entry.value.length)
    .bytes(entry.value)

const writeRevisions = (writer: ByteWriter, value: StoredValue): ByteWriter =>
  writer.u64(value.revision).u64(value.createRevision)

/** Reads a key's two revisions. `createRevision` must not exceed `revision`. */
function readRevisions(reader: ByteReader): Pick<StoredValue, "revision" | "createRevision"> {
  const revision = readRevision(reader)
  return { revision, createRevision: reader.within("u64", 0, revision) as Revision }
}

const readRevision = (reader: ByteReader): Revision =>
  reader.within("u64", 0, Limits.revisionMax) as Revision
