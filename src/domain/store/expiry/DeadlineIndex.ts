/**
 * The keys that have a deadline, in the order of their deadlines (SPEC §8, §28).
 *
 * Each such key has one row in the table `leases`, whose names are sealed like those of `kv`. The row's key
 * is `0x03 ‖ expiresAt(8) ‖ key`, and its value is `0x01`. Proof: `DeadlineIndex.test.ts`.
 */

import { asBuffer } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as Limits from "../../Limits.ts"
import type { Row, StateReader, StateTransaction } from "../../storage/StateTransaction.ts"
import { behind } from "../../storage/StateTransaction.ts"

export interface Deadline {
  readonly key: Uint8Array
  readonly expiresAt: number
}

const prefix = 0x03
const keyAt = 9

/** The index begins at this key, and reaches to the end of the table. */
const from: Uint8Array = Buffer.of(prefix)
const present: Uint8Array = Buffer.of(0x01)

export const rowOf = ({ expiresAt, key }: Deadline): Row => ({
  key: ByteWriter.allocate(keyAt + key.length)
    .u8(prefix)
    .u64(expiresAt)
    .bytes(key)
    .done(),
  value: present
})

/** Returns `undefined` unless the row's key belongs to the index. */
export function deadlineIn({ key }: Pick<Row, "key">): Deadline | undefined {
  const hasSize = key.length > keyAt && key.length <= keyAt + Limits.keyBytesMax
  if (!hasSize || key[0] !== prefix || key[1] !== 0 || key[2] !== 0) return undefined
  return { expiresAt: asBuffer(key).readUIntBE(3, 6), key: key.subarray(keyAt) }
}

export const add = (transaction: StateTransaction, deadline: Deadline): void =>
  transaction.put("leases", rowOf(deadline).key, present)

export const remove = (transaction: StateTransaction, deadline: Deadline): void =>
  transaction.remove("leases", rowOf(deadline).key)

export interface Query {
  readonly limit: number
  /** The list begins behind this deadline, so that it need not skip the rows that were just deleted. */
  readonly after?: Deadline | undefined
  /** Only deadlines up to this time are listed. Default: all deadlines. */
  readonly dueMillis?: number
  /** Leaves out damaged rows, instead of throwing `RecordCorrupted`. */
  readonly isTolerant?: boolean
}

/** Lists the earliest deadlines. */
export function list(
  reader: StateReader,
  { after, dueMillis, isTolerant, limit }: Query
): ReadonlyArray<Deadline> {
  const until =
    dueMillis === undefined ? undefined : rowOf({ expiresAt: dueMillis + 1, key: Buffer.of() }).key
  const deadlines: Array<Deadline> = []
  for (let start = after === undefined ? from : behind(rowOf(after).key); ; ) {
    const rowsMax = limit - deadlines.length
    const rows = reader.range("leases", { from: start, until, limit: rowsMax, isTolerant })
    for (const row of rows) {
      const deadline = row.damage === undefined ? deadlineIn(row) : undefined
      if (deadline !== undefined) deadlines.push(deadline)
    }
    if (rows.length < rowsMax || deadlines.length === limit) return deadlines
    const next = behind(rows.at(-1)!.key)
    // A damaged key can lead back below the start.
    if (Buffer.compare(next, start) <= 0) return deadlines
    start = next
  }
}
