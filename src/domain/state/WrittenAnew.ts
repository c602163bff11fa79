/**
 * Records when an LMDB file was created by a scrub or a snapshot (SPEC §8): `writtenAnew` in table `meta`.
 *
 * LMDB keeps old bytes in freed pages. A new file has no such bytes, so it is clean of all data that was
 * already gone when the file was created. For the state, the record holds the applied index at which the copy
 * began, so the file never held an older row. For the log, it holds the first index that the file ever held.
 * A file without the record is the node's first file, and may hold anything.
 *
 * The body is `version 0x01 ‖ index(8)`, in a checksummed {@link Record} with the label `writtenAnew/log` or
 * `writtenAnew/state`. The index is never higher than the oldest data that the file has held.
 * Proof: `WrittenAnew.test.ts`.
 */
import type * as Result from "effect/Result"
import { ByteReader } from "../bytes/ByteReader.ts"
import { ByteWriter } from "../bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../bytes/Errors.ts"
import * as Record from "../bytes/Record.ts"
import type { GroupId, LogIndex } from "../Ids.ts"
import type { EnvironmentName } from "./FormatVersion.ts"

/** The key of the record in the table `meta` of both environments. */
export const key = "writtenAnew"

const version = 0x01

const identity = (environment: EnvironmentName, groupId: GroupId): Record.Identity => ({
  label: `${key}/${environment}`,
  groupId
})

/** 13 bytes; environment and group are part of the checksum. */
export const encode = (environment: EnvironmentName, groupId: GroupId, index: LogIndex): Buffer =>
  Record.encode(
    identity(environment, groupId),
    ByteWriter.allocate(9).u8(version).u64(index).done()
  )

/** Fails with `RecordCorrupted`, naming the label. */
export const decode = (
  environment: EnvironmentName,
  groupId: GroupId,
  record: Uint8Array
): Result.Result<LogIndex, RecordCorrupted> =>
  Record.decodeAs(identity(environment, groupId), record, (body) => {
    const reader = new ByteReader("written anew", body)
    reader.version(version)
    return reader.end(reader.u64() as LogIndex)
  })
