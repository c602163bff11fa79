/**
 * Encodes the hard state for the log's `meta` table (SPEC §8).
 *
 * The body is `term(8) ‖ vote(8) ‖ commit(8)`, wrapped in a checksummed {@link Record}. Numbers in
 * parentheses are sizes in bytes. `vote` is 0 if the member has not voted in this term.
 * Proof: `HardStateRecord.test.ts`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, LogIndex, MemberId, Term } from "../../Ids.ts"
import type { HardState } from "../raft/HardState.ts"

const label = "hardState"

/** Returns a record of 28 bytes. The checksum also covers the group id. */
export function encode(groupId: GroupId, { term, vote, commit }: HardState): Buffer {
  const body = ByteWriter.allocate(24)
    .u64(term)
    .u64(vote ?? 0)
    .u64(commit)
    .done()
  return Record.encode({ label, groupId }, body)
}

/** Decodes the record. Fails with a `RecordCorrupted` error whose label is `hardState`. */
export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<HardState, RecordCorrupted> =>
  Record.decodeAs({ label, groupId }, record, (reader) => {
    const term = reader.u64() as Term
    const vote = reader.u64() as MemberId
    const commit = reader.u64() as LogIndex
    return { term, vote: vote === 0 ? undefined : vote, commit }
  })
