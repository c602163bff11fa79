/**
 * The progress of the latest purge, stored in the table `sidecar` (SPEC §8, §27).
 * Proof: `test/domain/replication/log/PurgeFormats.test.ts`.
 *
 * Layout, with sizes in bytes:
 * `version 0x01 ‖ stage(1) ‖ revision(8) ‖ begunIndex(8) ‖ endedIndex(8) ‖ graceMillis(4)`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId, LogIndex, Revision } from "../Ids.ts"
import * as Limits from "../Limits.ts"

/** What a purge has to clean next. The stages are stored as 1 to 4. */
export const stages = ["results", "history", "files", "finished"] as const

export interface Purge {
  readonly stage: (typeof stages)[number]
  /** The purge covers what was deleted or overwritten up to and including this revision. */
  readonly revision: Revision
  readonly begunIndex: LogIndex
  /** From this index on, no row of the state holds such data. It is 0 before the stage `files`. */
  readonly endedIndex: LogIndex
  /** How long clients get to finish their retries, and watchers to pass `revision`. */
  readonly graceMillis: number
}

const version = 0x01

/** The key of this record in the table `sidecar`. */
export const key: Uint8Array = Buffer.from([5])

const identityOf = (groupId: GroupId): Record.Identity => ({ label: "sidecar/purge", groupId })

export function encode(groupId: GroupId, purge: Purge): Buffer {
  const body = ByteWriter.allocate(30)
    .u8(version)
    .u8(1 + stages.indexOf(purge.stage))
    .u64(purge.revision)
    .u64(purge.begunIndex)
    .u64(purge.endedIndex)
    .u32(purge.graceMillis)
  return Record.encode(identityOf(groupId), body.done())
}

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<Purge, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    return {
      stage: stages[reader.choice(1, stages.length, "unknownTag") - 1]!,
      revision: reader.within("u64", 0, Limits.revisionMax) as Revision,
      begunIndex: reader.u64() as LogIndex,
      endedIndex: reader.u64() as LogIndex,
      graceMillis: reader.u32()
    }
  })
