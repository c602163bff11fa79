/**
 * The progress of the rewrite, which re-encrypts all stored data. The progress is stored as a record in the
 * table `sidecar`, so every snapshot includes it (SPEC §8, §18).
 *
 * Proof: `test/domain/replication/apply/RewriteSteps.test.ts`.
 *
 * Layout, with sizes in bytes in parentheses:
 * `version 0x01 ‖ keyId(4) ‖ begunIndex(8) ‖ endedIndex(8) ‖ clearUntil(8) ‖ seenCount(8) ‖ table(1) ‖
 * length(2) ‖ from`. The field `table` is 1 for `kv`, 2 for `sessions` and 3 for `history`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../base/bytes/Errors.ts"
import * as Record from "../base/bytes/Record.ts"
import type { GroupId, KeyId, LogIndex } from "../Ids.ts"
import { keyBytesMax } from "./StateTransaction.ts"

/** The tables that the rewrite visits, in order. */
const tables = ["kv", "sessions", "history"] as const

/** A position in the state: the table and the key at which the rewrite continues. */
export interface Place {
  readonly table: (typeof tables)[number]
  /** The rewrite resumes at this key, inclusive. The empty key sorts before all other keys. */
  readonly from: Uint8Array
}

export interface Resealing {
  /** The storage DEK under which all rows are being sealed. */
  readonly keyId: KeyId
  /** The index of the entry that started the rewrite. */
  readonly begunIndex: LogIndex
  /**
   * From level 13 on, this equals `begunIndex`. Below, it is the index of the step that finished the rewrite,
   * or 0 while steps are left.
   */
  readonly endedIndex: LogIndex
  /**
   * A state file created from this log index on holds no plaintext values. This field is 0 until
   * the first rewrite ends. It then gets that rewrite's `endedIndex`, and never changes again.
   */
  readonly clearUntil: LogIndex
  /**
   * The number of rows visited: current values, old values in the watch history, and session results. The
   * number of rows that needed sealing is not stored here, because it can differ between nodes.
   */
  readonly seenCount: number
  readonly next: Place
}

/** Whether the rewrite was a single entry, so that a file from before that entry still has the older rows. */
export const isLeftToCopies = (resealing: Resealing | undefined): resealing is Resealing =>
  resealing !== undefined && resealing.begunIndex === resealing.endedIndex

/** Whether a state file that was created at the index `writtenAnew` has rows that its copy must seal. */
export const awaitsCopy = (
  resealing: Resealing | undefined,
  writtenAnew: () => LogIndex | undefined
): boolean => isLeftToCopies(resealing) && (writtenAnew() ?? 0) < resealing.begunIndex

const version = 0x01

/** The key of this record in the table `sidecar`. */
export const key: Uint8Array = Buffer.from([1])

const identityOf = (groupId: GroupId): Record.Identity => ({ label: "sidecar/resealing", groupId })

export function encode(groupId: GroupId, resealing: Resealing): Buffer {
  const { begunIndex, clearUntil, endedIndex, keyId, next, seenCount } = resealing
  const body = ByteWriter.allocate(40 + next.from.length)
    .u8(version)
    .u32(keyId)
    .u64(begunIndex)
    .u64(endedIndex)
    .u64(clearUntil)
    .u64(seenCount)
    .u8(1 + tables.indexOf(next.table))
    .u16(next.from.length)
    .bytes(next.from)
  return Record.encode(identityOf(groupId), body.done())
}

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<Resealing, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    const keyId = reader.within("u32", 1, 0xffffffff) as KeyId
    const begunIndex = reader.u64() as LogIndex
    const endedIndex = reader.u64() as LogIndex
    const clearUntil = reader.u64() as LogIndex
    const seenCount = reader.u64()
    const table = tables[reader.choice(1, tables.length, "unknownTag") - 1]!
    // Copy the key, because it outlives the record's buffer.
    const from = Uint8Array.from(reader.block("u16", 0, keyBytesMax + 1))
    return {
      keyId,
      begunIndex,
      endedIndex,
      clearUntil,
      seenCount,
      next: { table, from }
    }
  })
