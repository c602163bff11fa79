/**
 * The creation dates of the data keys, taken from the leader's clock. This module defines the command that
 * adds dates, and the record that holds the dates in the table `sidecar` (SPEC §8, §18).
 *
 * The state machine has no clock, so the leader proposes a date for each undated key. Dating starts when the
 * cluster reaches `Level.datedKeys`. A key that existed before then gets that moment as its date, although
 * the key is older. A date never changes.
 * Proof: `KeyDates.test.ts`.
 *
 * Shapes, with sizes in bytes in parentheses:
 * - the command's payload: `0x0c ‖ 0x01 ‖ createdMillis(8) ‖ count(2)`, then `keyId(4)` for each key
 * - the record: `version 0x01 ‖ count(2)`, then `keyId(4) ‖ createdMillis(8)` for each key, ascending by id
 */

import type * as Result from "effect/Result"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import * as CommandBody from "../base/bytes/CommandBody.ts"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId, KeyId } from "../Ids.ts"

export type KeyDates = ReadonlyMap<KeyId, number>

export interface DateKeys {
  readonly _tag: "DateKeys"
  readonly createdMillis: number
  readonly keyIds: ReadonlyArray<KeyId>
}

export const opcode = 0x0c
const subTag = 0x01
const version = 0x01

/** The dates are stored as one record, under this key in the table `sidecar`. */
export const key: Uint8Array = Buffer.from([4])

/** Sets the date of each undated key in `keyIds`, and drops the dates of retired keys. */
export function dated(
  before: KeyDates | undefined,
  { createdMillis, keyIds }: Omit<DateKeys, "_tag">,
  currentKeys: ReadonlyArray<{ readonly id: KeyId }>
): KeyDates {
  const dates = new Map<KeyId, number>()
  for (const { id } of currentKeys) {
    const date = before?.get(id) ?? (keyIds.includes(id) ? createdMillis : undefined)
    if (date !== undefined) dates.set(id, date)
  }
  return dates
}

export const encodeCommand = ({ createdMillis, keyIds }: Omit<DateKeys, "_tag">): Buffer => {
  const writer = ByteWriter.allocate(12 + 4 * keyIds.length)
    .u8(opcode)
    .u8(subTag)
  writer.u64(createdMillis).u16(keyIds.length)
  for (const keyId of keyIds) writer.u32(keyId)
  return writer.done()
}

export const decodeCommand = (body: Uint8Array): CommandBody.Decoded<DateKeys> =>
  CommandBody.decode({ name: "dates of keys", opcode, subTags: { subTag } }, body, (reader) => {
    const createdMillis = reader.u64()
    const count = reader.count("u16", 4)
    const keyIds = Array.from({ length: count }, () => reader.within("u32", 1, 0xffffffff) as KeyId)
    return { _tag: "DateKeys", createdMillis, keyIds }
  })

const identityOf = (groupId: GroupId): Record.Identity => ({ label: "sidecar/keyDates", groupId })

export function encode(groupId: GroupId, dates: KeyDates): Buffer {
  const writer = ByteWriter.allocate(3 + 12 * dates.size)
    .u8(version)
    .u16(dates.size)
  for (const [keyId, millis] of [...dates].toSorted(([a], [b]) => a - b)) {
    writer.u32(keyId).u64(millis)
  }
  return Record.encode(identityOf(groupId), writer.done())
}

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<KeyDates, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    const dates = new Map<KeyId, number>()
    let last = 0
    for (let remaining = reader.count("u16", 12); remaining > 0 && !reader.isRefused; remaining--) {
      last = reader.within("u32", last + 1, 0xffffffff)
      dates.set(last as KeyId, reader.u64())
    }
    return dates
  })
