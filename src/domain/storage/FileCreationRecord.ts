/**
 * A record of the log index at which an LMDB file was created (SPEC §8). A node creates a new file when it
 * installs a snapshot, or when a scrub replaces the node's files with clean copies. The record is stored as
 * `writtenAnew` in the table `meta`.
 *
 * LMDB keeps old bytes in freed pages. A new file has no freed pages, so it has no trace of data that was
 * removed before the file was created. In a state file, the record holds the applied index at which copying
 * began. In a log file, the record holds the index of the first entry that the file ever contained. A file
 * without this record is the node's original file, and can hold data of any age.
 *
 * The body of the record is the version byte 0x01, followed by the index (8 bytes). It is stored in a
 * checksummed {@link Record} with the label `writtenAnew/log` or `writtenAnew/state`. The file has no trace
 * of data that was removed before that index.
 * Proof: `FileCreationRecord.test.ts`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId, LogIndex } from "../Ids.ts"
import type { EnvironmentName } from "./FormatVersion.ts"

/** The key under which the record is stored in the table `meta`, in both the log file and the state file. */
export const key = "writtenAnew"

const version = 0x01

const identity = (environment: EnvironmentName, groupId: GroupId): Record.Identity => ({
  label: `${key}/${environment}`,
  groupId
})

/** Encodes the record (13 bytes). Its checksum covers the body, the environment name and the group id. */
export const encode = (environment: EnvironmentName, groupId: GroupId, index: LogIndex): Buffer =>
  Record.encode(
    identity(environment, groupId),
    ByteWriter.allocate(9).u8(version).u64(index).done()
  )

/** Decodes the record. Fails with `RecordCorrupted` if it is damaged. */
export const decode = (
  environment: EnvironmentName,
  groupId: GroupId,
  record: Uint8Array
): Result.Result<LogIndex, RecordCorrupted> =>
  Record.decodeAs(identity(environment, groupId), record, (reader) => {
    reader.version(version)
    return reader.u64() as LogIndex
  })
