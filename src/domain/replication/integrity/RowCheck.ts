/**
 * Verifies one row of the state by everything that the row carries: its header, its tag and its checksum
 * (SPEC §26). The scan, the comparison and every copy of the state use this check.
 *
 * Proof: `test/layers/replication/integrity/Check.test.ts`,
 * `test/layers/replication/integrity/DamagedReplay.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { Row, Table } from "../../storage/StateTransaction.ts"
import * as DeadlineIndex from "../../store/expiry/DeadlineIndex.ts"
import { ValueCorrupted } from "../../store/kv/Errors.ts"
import * as Value from "../../store/kv/Value.ts"
import * as LeaseRecord from "../../store/lease/LeaseRecord.ts"
import * as SessionRecord from "../../store/session/SessionRecord.ts"
import * as StoredResults from "../../store/session/StoredResults.ts"
import * as HistoryRecord from "../../store/watch/HistoryRecord.ts"
import * as SealedValueStore from "../apply/SealedValueStore.ts"

/** The tables that grow with the data. `ReplicatedState.load` verifies the records of the other tables. */
export const tables = ["kv", "leases", "history", "sessions"] as const
export type CheckedTable = (typeof tables)[number]

/** The parts of a row that are equal on all members. Ciphertexts can differ, so they are opened. */
export type Content = ReadonlyArray<Uint8Array>

/** `reading` must describe the same commit as the one that the row was read from. */
export const isSound = (table: Table, row: Row, reading: SealedValueStore.Reading): boolean =>
  contentOf(table, row, reading) !== undefined

/** Whether the row has the header of a value. */
export const holdsValue = (table: Table, { value }: Row): boolean =>
  table === "kv" || (table === "history" && !HistoryRecord.isRemoval(value))

/** Returns the content that a row has once its value is sealed. */
export const asSealed = (table: Table, row: Row, content: Content): Content =>
  holdsValue(table, row) ? [Value.asSealed(content[0]!), content[1]!] : content

/** Returns `undefined` if the row is damaged. */
export function contentOf(
  table: Table,
  row: Row,
  reading: SealedValueStore.Reading
): Content | undefined {
  if (row.damage !== undefined) return undefined
  try {
    switch (table) {
      case "kv":
        return valueIn(row.value, row.key, reading)
      case "history":
        return HistoryRecord.isRemoval(row.value)
          ? [row.value]
          : valueIn(row.value, HistoryRecord.keyOf(row), reading)
      case "leases":
        return isLeaseRow(row, reading) ? [row.value] : undefined
      case "sessions":
        return sessionIn(row, reading)
      default:
        return [row.value]
    }
  } catch (error) {
    if (error instanceof ValueCorrupted || error instanceof RecordCorrupted) return undefined
    throw error
  }
}

function valueIn(
  stored: Uint8Array,
  key: Uint8Array,
  reading: SealedValueStore.Reading
): Content | undefined {
  const { revision, value } = SealedValueStore.open(stored, key, reading)
  if (revision > reading.revision) return undefined
  return [stored.subarray(0, Value.headerBytesFor(stored[0]!)), value]
}

function isLeaseRow(row: Row, { groupId }: SealedValueStore.Reading): boolean {
  const namesKey =
    row.key[0] === LeaseRecord.keysFrom[0] || DeadlineIndex.deadlineIn(row) !== undefined
  if (namesKey) return isEqual(row.value, LeaseRecord.attached)
  return isEqual(row.key, LeaseRecord.countKey)
    ? Result.isSuccess(LeaseRecord.decodeCount(groupId, row.value))
    : Result.isSuccess(LeaseRecord.decodeLease(groupId, row))
}

function sessionIn(row: Row, reading: SealedValueStore.Reading): Content {
  const { groupId } = reading
  if (SessionRecord.isResult(row.key)) {
    const stored = Result.getOrThrow(SessionRecord.decodeResult(groupId, row))
    return [StoredResults.resultOf(stored, reading, SessionRecord.writeOf(row.key))]
  }
  if (isEqual(row.key, SessionRecord.countKey))
    Result.getOrThrow(SessionRecord.decodeCount(groupId, row.value))
  else Result.getOrThrow(SessionRecord.decodeSession(groupId, row))
  return [row.value]
}

const isEqual = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0
