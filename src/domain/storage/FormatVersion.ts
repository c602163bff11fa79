/**
 * The format version of the log database or the state database on disk (SPEC §8, §17). The version is read
 * before any other record.
 *
 * A release never interprets a layout that it does not know.
 * Proof: `test/contracts/LogOpening.ts`, `test/layers/storage/LmdbStores.test.ts`.
 *
 * The version is a two-byte number in a checksummed {@link Record}. Any bytes after the version are ignored,
 * so that every release can read the version of every other release.
 */
import * as Result from "effect/Result"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId } from "../Ids.ts"
import * as Level from "../membership/level/Level.ts"
import { FormatVersionUnknown, movedFormat } from "./Errors.ts"

export type EnvironmentName = "log" | "state"

/** The format version of a newly created log or state. */
export const first = 1
/** The format version of a state file in which the names of the stored keys are encrypted. */
export const sealedState = 2
/** Like {@link first} and {@link sealedState}, with checksums on the rows (`RowChecksum`). */
const checkedState = 3
const checkedSealedState = 4

export interface StateFormat {
  readonly isSealed: boolean
  readonly hasChecksums: boolean
}

export const stateFormatOf = (version: number): StateFormat => ({
  isSealed: version === sealedState || version === checkedSealedState,
  hasChecksums: version >= checkedState
})

export function stateVersionOf({ hasChecksums, isSealed }: StateFormat): number {
  if (hasChecksums) return isSealed ? checkedSealedState : checkedState
  return isSealed ? sealedState : first
}

/**
 * The newest format versions that this release can read. The log's version rises with the cluster's `Level`.
 */
export const newest: Readonly<Record<EnvironmentName, number>> = {
  log: Level.newest,
  state: checkedSealedState
}

/** The key under which a state file stores its format version, in the table `meta`. */
export const key: Uint8Array = Buffer.from("formatVersion")

const identity = (environment: EnvironmentName, groupId: GroupId): Record.Identity => ({
  label: `formatVersion/${environment}`,
  groupId
})

export function encode(environment: EnvironmentName, groupId: GroupId, version = first): Buffer {
  const body = Buffer.alloc(2)
  body.writeUInt16BE(version)
  return Record.encode(identity(environment, groupId), body)
}

/**
 * Returns the version stored in `record`, and fails if the version is unknown to this release.
 *
 * If the database has data but no version, pass `undefined` as `record`. The function then fails with
 * `RecordCorrupted` and the reason `missing`.
 *
 * A log that was moved to a SQL database has the special version `movedFormat`. The function accepts that
 * version only if `mayBeMoved` is true.
 */
export function check(
  environment: EnvironmentName,
  groupId: GroupId,
  record: Uint8Array | undefined,
  mayBeMoved = false
): Result.Result<number, RecordCorrupted | FormatVersionUnknown> {
  const recordIdentity = identity(environment, groupId)
  if (record === undefined) return Record.corrupted(recordIdentity, "missing")
  const body = Record.decode(recordIdentity, record)
  if (Result.isFailure(body)) return Result.fail(body.failure)
  if (body.success.length < 2) return Record.corrupted(recordIdentity, "malformed")
  const version = body.success.readUInt16BE(0)
  const newestVersion = newest[environment]
  return (version >= first && version <= newestVersion) || (mayBeMoved && version === movedFormat)
    ? Result.succeed(version)
    : Result.fail(new FormatVersionUnknown({ environment, found: version, known: newestVersion }))
}
