/**
 * Selects the rows that a restore keeps when it skips damage (SPEC §26).
 *
 * The table `leases` is derived again from the keys that are kept. Otherwise a lease could later delete a new
 * key with a lost key's name, or a key could outlive its lease.
 * Proof: `test/layers/node/restore/SkipDamaged.test.ts`.
 */
import * as Result from "effect/Result"
import type { GroupId, LeaseId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as DeadlineIndex from "../../store/expiry/DeadlineIndex.ts"
import type { LostKeys } from "../../store/kv/LostKeys.ts"
import * as Value from "../../store/kv/Value.ts"
import * as LeaseRecord from "../../store/lease/LeaseRecord.ts"
import type { Reading } from "../apply/SealedValueStore.ts"
import * as RowCheck from "../integrity/RowCheck.ts"
import type { TableRow } from "./SnapshotStream.ts"

/** The rows of one restore. Mutable. Its memory grows only with the leases and the losses. */
export class RestoredRows {
  readonly lost: Array<LostKeys> = []
  /** The leases that have keys but no sound record. They get the longest time to live. */
  readonly damagedLeases: Array<LeaseId> = []
  private readonly leases = new Map<LeaseId, LeaseRecord.Lease>()
  private readonly keyCounts = new Map<LeaseId, number>()

  /** Returns the rows to write for a row of `kv` or `leases`. */
  rowsFor(row: TableRow, reading: Reading): ReadonlyArray<TableRow> {
    if (!RowCheck.isSound(row.table, row, reading)) {
      if (row.table === "kv") this.lost.push({ key: Uint8Array.from(row.key) })
      return []
    }
    if (row.table === "leases") {
      if (row.key[0] !== LeaseRecord.leasesFrom[0]) return []
      this.leases.set(
        LeaseRecord.leaseIdIn(row),
        Result.getOrThrow(LeaseRecord.decodeLease(reading.groupId, row))
      )
      return []
    }
    const { expiresAt, lease } = Result.getOrThrow(Value.decode(row.value))
    if (expiresAt !== undefined) {
      return [row, { table: "leases", ...DeadlineIndex.rowOf({ key: row.key, expiresAt }) }]
    }
    if (lease === undefined) return [row]
    this.keyCounts.set(lease, (this.keyCounts.get(lease) ?? 0) + 1)
    return [
      row,
      {
        table: "leases",
        key: LeaseRecord.attachmentKey(lease, row.key),
        value: LeaseRecord.attached
      }
    ]
  }

  /** Returns the records of the leases. Call this once, after the last row. */
  end(groupId: GroupId): ReadonlyArray<TableRow> {
    const { keyCounts, leases } = this
    for (const leaseId of keyCounts.keys()) {
      if (leases.has(leaseId)) continue
      this.damagedLeases.push(leaseId)
      leases.set(leaseId, { ttlMillis: Limits.leaseMillisMax, keyCount: 0 })
    }
    const rows = [...leases].map(([leaseId, lease]): TableRow => {
      const key = LeaseRecord.leaseKey(leaseId)
      const keyCount = keyCounts.get(leaseId) ?? 0
      return {
        table: "leases",
        key,
        value: LeaseRecord.encodeLease(groupId, key, { ...lease, keyCount })
      }
    })
    const value = LeaseRecord.encodeCount(groupId, rows.length)
    return rows.length === 0 ? [] : [{ table: "leases", key: LeaseRecord.countKey, value }, ...rows]
  }
}
