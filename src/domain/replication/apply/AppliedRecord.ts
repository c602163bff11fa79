/**
 * The record that identifies the last entry applied to the state (SPEC §8, table `applied`). The table holds
 * one such record. It is written in the same commit as the changes that the entries make.
 *
 * The encryption state is in a second record, the sidecar. The applied record contains a copy of the
 * sidecar's checksum. If that copy does not match the sidecar on disk, the two records come from different
 * commits, and loading fails.
 *
 * Layout of the body, with sizes in bytes in parentheses:
 * `version 0x02 ‖ index(8) ‖ term(8) ‖ revision(8) ‖ sidecarChecksum(4)`.
 * Proof: `AppliedRecord.test.ts`.
 */
import type * as Outcome from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, LogIndex, Revision, Term } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"

export interface Applied {
  readonly index: LogIndex
  readonly term: Term
  readonly revision: Revision
}

export interface AppliedRecord extends Applied {
  /** The checksum of the sidecar record that was saved in the same state (see {@link Record.checksumIn}). */
  readonly sidecarChecksum: number
}

const version = 0x02

const identity = (groupId: GroupId): Record.Identity => ({ label: "applied", groupId })

export const encode = (groupId: GroupId, applied: AppliedRecord): Buffer =>
  Record.encode(
    identity(groupId),
    ByteWriter.allocate(29)
      .u8(version)
      .u64(applied.index)
      .u64(applied.term)
      .u64(applied.revision)
      .u32(applied.sidecarChecksum)
      .done()
  )

export const decode = (
  groupId: GroupId,
  bytes: Uint8Array
): Outcome.Result<AppliedRecord, RecordCorrupted> =>
  Record.decodeAs(identity(groupId), bytes, (reader) => {
    reader.version(version)
    const index = reader.u64() as LogIndex
    const term = reader.u64() as Term
    const revision = reader.within("u64", 0, Limits.revisionMax) as Revision
    const sidecarChecksum = reader.u32()
    return { index, term, revision, sidecarChecksum }
  })
