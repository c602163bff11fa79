/**
 * Decides what a copy of the state stores for each row. Every scrub, snapshot, backup, repair and salvage
 * uses this one function (SPEC §18).
 *
 * A copy verifies each row. After a rewrite, it also seals each row that is plaintext or under an older key.
 * It uses the rewrite's key and not the active one, so all members get the same bytes, whenever they copy.
 * Proof: `RowCopy.test.ts`, `test/layers/replication/engine/DamagedCopies.test.ts`.
 */
import * as Result from "effect/Result"
import { keyIdOf } from "../../encryption/Envelope.ts"
import { isLeftToCopies, type Resealing } from "../../storage/RewriteRecord.ts"
import type { Row, Table } from "../../storage/StateTransaction.ts"
import * as Value from "../../store/kv/Value.ts"
import * as SessionRecord from "../../store/session/SessionRecord.ts"
import * as StoredResults from "../../store/session/StoredResults.ts"
import * as HistoryRecord from "../../store/watch/HistoryRecord.ts"
import { type Reading, seal } from "../apply/SealedValueStore.ts"
import * as RowCheck from "../integrity/RowCheck.ts"
import { StateDamaged } from "./Errors.ts"

/** Returns the value that a copy stores for a row. Throws `StateDamaged` if the row is damaged. */
export type CopyOf = (table: Table, row: Row) => Uint8Array

/** Returns whether the rewrite has yet to seal a row. The row must be sound. */
export function isDueOf(
  { groupId, sidecar }: Pick<Reading, "groupId" | "sidecar">,
  resealing: Resealing | undefined
): (table: Table, row: Row) => boolean {
  if (!isLeftToCopies(resealing)) return () => false
  const { begunIndex, keyId } = resealing
  const earlier = sidecar.keys.filter((key) => key.createdIndex < begunIndex && key.id !== keyId)
  const earlierIds = new Set<number>(earlier.map(({ id }) => id))
  const isDue = ({ bytes, isSealed }: Pick<Value.Value, "bytes" | "isSealed">) =>
    !isSealed || earlierIds.has(keyIdOf(bytes))
  return (table, row) => {
    if (RowCheck.holdsValue(table, row)) return isDue(Result.getOrThrow(Value.decode(row.value)))
    const isResult = table === "sessions" && SessionRecord.isResult(row.key)
    return isResult && isDue(Result.getOrThrow(SessionRecord.decodeResult(groupId, row)))
  }
}

/** `reading` and `resealing` must describe the commit from which the rows are read. */
export function copyOf(reading: Reading, resealing: Resealing | undefined): CopyOf {
  const isDue = isDueOf(reading, resealing)
  const { keys, sidecar } = reading
  const keyId = resealing?.keyId ?? sidecar.active.storage
  const sealing = {
    ...reading,
    sidecar: { ...sidecar, active: { ...sidecar.active, storage: keyId } }
  }
  return (table, row) => {
    const content = RowCheck.contentOf(table, row, reading)
    if (content === undefined) throw damaged(table, "fails its check")
    if (!isDue(table, row)) return row.value
    if (keys(keyId) === undefined) throw damaged(table, `needs the missing data key ${keyId}`)
    const value = sealed(table, row, content.at(-1)!, sealing)
    // The source is about to be erased, so a wrong ciphertext would be a silent loss.
    const copied = RowCheck.contentOf(table, { key: row.key, value }, reading)
    if (copied !== undefined && isSame(copied, RowCheck.asSealed(table, row, content))) return value
    throw damaged(table, "did not survive its sealing")
  }
}

function sealed(table: Table, row: Row, plaintext: Uint8Array, sealing: Reading): Buffer {
  if (table === "sessions") {
    const stored = Result.getOrThrow(SessionRecord.decodeResult(sealing.groupId, row))
    const binding = { ...stored, ...SessionRecord.writeOf(row.key) }
    const envelope = StoredResults.sealed(sealing, binding, plaintext)
    return SessionRecord.encodeResult(sealing.groupId, row.key, { ...stored, ...envelope })
  }
  const { createRevision, expiresAt, lease, revision } = Result.getOrThrow(Value.decode(row.value))
  const storeKey = table === "kv" ? row.key : HistoryRecord.keyOf(row)
  return seal({ createRevision, expiresAt, lease, revision, storeKey }, plaintext, sealing)
}

const isSame = (one: RowCheck.Content, other: RowCheck.Content): boolean =>
  one.length === other.length && one.every((part, at) => Buffer.compare(part, other[at]!) === 0)

const damaged = (table: Table, problem: string): StateDamaged =>
  new StateDamaged({ detail: `a row of the table ${table} ${problem}` })
