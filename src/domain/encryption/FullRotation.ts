/**
 * The replicated progress of a full rotation, which replaces all data keys: its commands, and its record in
 * the table `sidecar` (SPEC §8, §18).
 *
 * The record only says which keys are old. It never makes a key safe to delete: the leader checks that anew.
 * Proof: `FullRotation.test.ts`, `test/layers/procedures/RotateDataKeys.test.ts`.
 *
 * Shapes, with sizes in bytes in parentheses:
 * - begin: `0x10 ‖ 0x01 ‖ begunIndex(8)`, which names the previous rotation, or is 0
 * - finish: `0x10 ‖ 0x02 ‖ begunIndex(8)`
 * - the record: `version 0x01 ‖ begunIndex(8) ‖ finishedIndex(8)`
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import * as CommandBody from "../base/bytes/CommandBody.ts"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId, LogIndex } from "../Ids.ts"

export interface FullRotation {
  /** The latest rotation replaces every data key that was created before this index. */
  readonly begunIndex: LogIndex
  /** The `begunIndex` of the latest finished rotation, or 0. The keys from before it encrypt nothing. */
  readonly finishedIndex: LogIndex
}

/**
 * `begunIndex` names the rotation that a new one follows, or the rotation to finish. So a repeated command
 * changes nothing.
 */
export type Command =
  | { readonly _tag: "BeginRotation"; readonly begunIndex: LogIndex }
  | { readonly _tag: "FinishRotation"; readonly begunIndex: LogIndex }

export const opcode = 0x10
const subTags = { BeginRotation: 1, FinishRotation: 2 } as const
const version = 0x01

/** The key of this record in the table `sidecar`. */
export const key: Uint8Array = Buffer.from([6])

const none: FullRotation = { begunIndex: 0 as LogIndex, finishedIndex: 0 as LogIndex }

export const isRunning = ({ begunIndex, finishedIndex }: FullRotation = none): boolean =>
  finishedIndex < begunIndex

/** Returns the keys that the rotation with this `begunIndex` replaces. */
export const oldKeysOf = <Key extends { readonly createdIndex: LogIndex }>(
  keys: ReadonlyArray<Key>,
  begunIndex: LogIndex
): ReadonlyArray<Key> => keys.filter(({ createdIndex }) => createdIndex < begunIndex)

/** Applies the command of the entry at `index`. Returns `before` itself if nothing changes. */
export function apply(
  before: FullRotation | undefined,
  command: Command,
  index: LogIndex
): FullRotation | undefined {
  const { begunIndex, finishedIndex } = before ?? none
  if (command._tag === "BeginRotation") {
    const isNext = !isRunning(before) && command.begunIndex === begunIndex
    return isNext ? { begunIndex: index, finishedIndex } : before
  }
  const isDue = finishedIndex < command.begunIndex && command.begunIndex <= begunIndex
  return isDue ? { begunIndex, finishedIndex: command.begunIndex } : before
}

/** Makes a running rotation replace the keys from before `index` too, because they may have leaked. */
export const restarted = (
  before: FullRotation | undefined,
  index: LogIndex
): FullRotation | undefined =>
  before && isRunning(before) ? { ...before, begunIndex: index } : before

export const encodeCommand = ({ _tag, begunIndex }: Command): Buffer =>
  ByteWriter.allocate(10).u8(opcode).u8(subTags[_tag]).u64(begunIndex).done()

export const decodeCommand = (body: Uint8Array): CommandBody.Decoded<Command> =>
  CommandBody.decode({ name: "full rotation", opcode, subTags }, body, (reader, subTag) => ({
    _tag: subTag === subTags.BeginRotation ? "BeginRotation" : "FinishRotation",
    begunIndex: reader.u64() as LogIndex
  }))

const identityOf = (groupId: GroupId): Record.Identity => ({ label: "sidecar/rotation", groupId })

export const encode = (groupId: GroupId, { begunIndex, finishedIndex }: FullRotation): Buffer =>
  Record.encode(
    identityOf(groupId),
    ByteWriter.allocate(17).u8(version).u64(begunIndex).u64(finishedIndex).done()
  )

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<FullRotation, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    const begunIndex = reader.u64() as LogIndex
    return { begunIndex, finishedIndex: reader.within("u64", 0, begunIndex) as LogIndex }
  })
