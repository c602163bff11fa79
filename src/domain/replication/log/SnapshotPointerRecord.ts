/**
 * Encodes the {@link SnapshotPointer} for the log's `meta` table (SPEC §8).
 *
 * The body is `index(8) ‖ term(8) ‖ cutover(8) ‖ generation(8)`, wrapped in a checksummed {@link Record}.
 * Numbers in parentheses are sizes in bytes.
 * Proof: `SnapshotPointerRecord.test.ts`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, LogIndex, StateGeneration, Term } from "../../Ids.ts"
import type { SnapshotPointer } from "./SnapshotPointer.ts"

const label = "snapshotPointer"

/** Returns a record of 36 bytes. The checksum also covers the group id. */
export const encode = (
  groupId: GroupId,
  { cutover, generation, index, term }: SnapshotPointer
): Buffer =>
  Record.encode(
    { label, groupId },
    ByteWriter.allocate(32).u64(index).u64(term).u64(cutover).u64(generation).done()
  )

/** Decodes the record. Fails with a `RecordCorrupted` error whose label is `snapshotPointer`. */
export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<SnapshotPointer, RecordCorrupted> =>
  Record.decodeAs({ label, groupId }, record, (reader) => {
    const index = reader.u64() as LogIndex
    const term = reader.u64() as Term
    const cutover = reader.within("u64", 0, index) as LogIndex
    const generation = reader.u64() as StateGeneration
    return { index, term, cutover, generation }
  })
