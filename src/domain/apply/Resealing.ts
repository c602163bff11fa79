/**
 * Seals anew, step by step, what the state still has in clear or under an old storage DEK (SPEC §18).
 *
 * Each step is an entry, so every replica seals the same rows at the same index, and a write that comes
 * between is either seen or sealed already. Contents, revisions and recorded answers stay what they are.
 * What must never happen: an end that is told while a row is left; progress that differs between replicas
 * because one of them has a damaged row, which therefore stays as it is and counts like the others. Proof:
 * `test/domain/apply/Resealing.test.ts`.
 */
import type { ResealCommand, ResealOutcome } from "../encryption/ResealCommand.ts"
import type { LogIndex } from "../Ids.ts"
import * as Level from "../level/Level.ts"
import * as SessionRecord from "../session/SessionRecord.ts"
import * as SessionTable from "../session/SessionTable.ts"
import { behind, type Row, type StateTransaction } from "../state/StateTransaction.ts"
import * as HistoryRecord from "../watch/HistoryRecord.ts"
import type { ReplicatedState } from "./ReplicatedState.ts"
import type { Place, Resealing } from "./ResealingRecord.ts"
import * as SealedValueStore from "./SealedValueStore.ts"

/** Applies a command; `state` changes with it. */
export function apply(
  command: ResealCommand,
  index: LogIndex,
  state: ReplicatedState,
  { reading, transaction }: Parts
): ResealOutcome {
  const { members, resealing, sidecar } = state
  if (members.level < Level.resealable) return { _tag: "LevelTooLow" }
  if (sidecar.storageEnvelopeIndex === 0 || command.keyId !== sidecar.active.storage) {
    return { _tag: "Stale" }
  }
  const isKnown = resealing?.keyId === command.keyId
  if (command._tag === "BeginReseal") {
    if (isKnown) return { _tag: "AlreadySo" }
    state.resealing = {
      ...{ keyId: command.keyId, begunIndex: index, endedIndex: 0 as LogIndex },
      clearUntil: resealing?.clearUntil ?? (0 as LogIndex),
      ...{ seenCount: 0, next: beginnings.kv }
    }
    return { _tag: "Applied", sealedCount: 0 }
  }
  if (!isKnown || resealing.endedIndex !== 0) return { _tag: "Stale" }
  const { from, table } = resealing.next
  const { bytesMax, rowsMax: limit } = command
  const rows = transaction.range(table, { from, limit, bytesMax })
  const sealedCount = reseal(table, rows, { transaction, reading })
  const hasHistory = state.history !== undefined
  state.resealing = behindRows(resealing, rows, { index, hasHistory })
  // All that it came by: what of it was sealed already, a damaged replica might count otherwise.
  state.sealed("storage", rows.length)
  return { _tag: "Applied", sealedCount }
}

interface Parts {
  readonly transaction: StateTransaction
  /** As of the entry that is applied. */
  readonly reading: SealedValueStore.Reading
}

const beginnings: Readonly<Record<Place["table"], Place>> = {
  kv: { table: "kv", from: new Uint8Array(0) },
  sessions: { table: "sessions", from: SessionRecord.resultsFrom },
  history: { table: "history", from: new Uint8Array(0) }
}

/** After the end of one table: nothing where that was the last. */
const following: Readonly<Partial<Record<Place["table"], Place>>> = {
  kv: beginnings.sessions,
  sessions: beginnings.history
}

function behindRows(
  before: Resealing,
  rows: ReadonlyArray<Row>,
  {
    hasHistory,
    index
  }: {
    readonly index: LogIndex
    /** Members of earlier releases know no such table. */
    readonly hasHistory: boolean
  }
): Resealing {
  const { table } = before.next
  const last = rows.at(-1)
  const progress = { ...before, seenCount: before.seenCount + rows.length }
  // Only a step that finds nothing has come to the end: a short one may have reached its bytes.
  if (last !== undefined)
    return { ...progress, next: { table, from: Uint8Array.from(behind(last.key)) } }
  const next = hasHistory || table === "kv" ? following[table] : undefined
  return next === undefined
    ? { ...progress, endedIndex: index, clearUntil: before.clearUntil || index }
    : { ...progress, next }
}

/** Returns how many rows were not under the active DEK yet. */
function reseal(
  table: Place["table"],
  rows: ReadonlyArray<Row>,
  { reading, transaction }: Parts
): number {
  if (table === "sessions") return SessionTable.reseal(transaction, reading, rows)
  let count = 0
  for (const row of rows) {
    // An old value is sealed as it was in the store, for the same key.
    const key = table === "kv" ? row.key : HistoryRecord.keyOf(row)
    const sealed = SealedValueStore.resealed({ key, value: row.value }, reading)
    if (sealed === undefined) continue
    transaction.put(table, row.key, sealed)
    count += 1
  }
  return count
}
