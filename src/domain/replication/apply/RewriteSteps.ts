/**
 * Applies the entries of a rewrite, which seals every row that is in plaintext or under an old storage DEK
 * (SPEC §18). From level 13 on, a rewrite is one entry, which changes no row: `RowCopy` does the sealing.
 *
 * Below that level, each step of a rewrite is an entry that seals some rows in place. Old logs and leaders
 * of 2.0.0 have such steps. Values, revisions and the results kept for retries read the same afterwards.
 *
 * Such a rewrite ends only after it has visited every row. A replica that finds a damaged row leaves the row
 * unchanged. The row still counts as visited, because progress must be the same on every replica.
 * Proof: `test/domain/replication/apply/RewriteSteps.test.ts`.
 */

import type { ResealOutcome, RewriteCommand } from "../../encryption/RewriteCommand.ts"
import type { LogIndex } from "../../Ids.ts"
import * as Level from "../../membership/level/Level.ts"
import type { Place, Resealing } from "../../storage/RewriteRecord.ts"
import { behind, type Row, type StateTransaction } from "../../storage/StateTransaction.ts"
import * as SessionRecord from "../../store/session/SessionRecord.ts"
import * as SessionTable from "../../store/session/SessionTable.ts"
import * as HistoryRecord from "../../store/watch/HistoryRecord.ts"
import type { ReplicatedState } from "./ReplicatedState.ts"
import * as SealedValueStore from "./SealedValueStore.ts"

/** Applies a rewrite command, and updates `state` in place. */
export function apply(
  command: RewriteCommand,
  index: LogIndex,
  state: ReplicatedState,
  { checkRow, reading, transaction }: Parts
): ResealOutcome {
  const { members, resealing, sidecar } = state
  const level = command._tag === "ResealAll" ? Level.sealingCopies : Level.rewrite
  if (members.level < level) return { _tag: "LevelTooLow" }
  if (sidecar.storageEnvelopeIndex === 0 || command.keyId !== sidecar.active.storage) {
    return { _tag: "Stale" }
  }
  const hasBegun = resealing?.keyId === command.keyId
  if (command._tag === "ResealAll") {
    if (hasBegun) return { _tag: "AlreadySo" }
    leaveToCopies(state, index, command.rowCount)
    return { _tag: "Applied", sealedCount: 0 }
  }
  // Steps end by stored bytes, which differ between the members from this level on.
  if (members.level >= Level.sealingCopies) return { _tag: "Stale" }
  if (command._tag === "BeginReseal") {
    if (hasBegun) return { _tag: "AlreadySo" }
    state.resealing = {
      keyId: command.keyId,
      begunIndex: index,
      endedIndex: 0 as LogIndex,
      clearUntil: resealing?.clearUntil ?? (0 as LogIndex),
      seenCount: 0,
      next: tableStarts.kv
    }
    return { _tag: "Applied", sealedCount: 0 }
  }
  if (!hasBegun || resealing.endedIndex !== 0) return { _tag: "Stale" }
  const { from, table } = resealing.next
  const { bytesMax, rowsMax: limit } = command
  // A damaged key or length still throws, because those decide where the next step begins.
  const rows = transaction.range(table, { from, limit, bytesMax, toleratesBody: true })
  const current = { ...reading, revision: state.applied.revision }
  const soundRows = rows.filter(
    (row) => checkRow?.(table, row, current) ?? row.damage === undefined
  )
  const sealedCount = reseal(table, soundRows, { transaction, reading })
  const hasHistory = state.history !== undefined
  state.resealing = progressAfter(resealing, rows, { index, hasHistory })
  // Count every visited row as sealed, because this count must be the same on all replicas. The number of
  // resealed rows can differ between replicas, because a replica skips its damaged rows.
  state.sealed("storage", rows.length)
  return { _tag: "Applied", sealedCount }
}

/** Begins and ends a rewrite at `index`. From here on, `RowCopy` seals the older rows. */
export function leaveToCopies(state: ReplicatedState, index: LogIndex, rowCount: number): void {
  state.resealing = {
    keyId: state.sidecar.active.storage,
    begunIndex: index,
    endedIndex: index,
    clearUntil: state.resealing?.clearUntil || index,
    seenCount: rowCount,
    next: tableStarts.kv
  }
  state.sealed("storage", rowCount)
}

/** Returns false if the row is damaged, and reports the damage. The step then skips the row. */
export type CheckRow = (
  table: Place["table"],
  row: Row,
  reading: SealedValueStore.Reading
) => boolean

interface Parts {
  readonly transaction: StateTransaction
  /** The data keys and the encryption state at the entry that is being applied. */
  readonly reading: SealedValueStore.Reading
  readonly checkRow?: CheckRow | undefined
}

const tableStarts: Readonly<Record<Place["table"], Place>> = {
  kv: { table: "kv", from: new Uint8Array(0) },
  sessions: { table: "sessions", from: SessionRecord.resultsFrom },
  history: { table: "history", from: new Uint8Array(0) }
}

/** Where to continue after the end of each table. The last table has no successor. */
const nextTableStarts: Readonly<Partial<Record<Place["table"], Place>>> = {
  kv: tableStarts.sessions,
  sessions: tableStarts.history
}

function progressAfter(
  before: Resealing,
  rows: ReadonlyArray<Row>,
  {
    hasHistory,
    index
  }: {
    readonly index: LogIndex
    /** If false, the `history` table is skipped, because members on earlier releases lack that table. */
    readonly hasHistory: boolean
  }
): Resealing {
  const { table } = before.next
  const last = rows.at(-1)
  const progress = { ...before, seenCount: before.seenCount + rows.length }
  // The table is finished only when a page is empty. A short page might just have hit the byte limit.
  if (last !== undefined)
    return { ...progress, next: { table, from: Uint8Array.from(behind(last.key)) } }
  const next = hasHistory || table === "kv" ? nextTableStarts[table] : undefined
  return next === undefined
    ? { ...progress, endedIndex: index, clearUntil: before.clearUntil || index }
    : { ...progress, next }
}

/** Seals the rows under the active DEK. Returns the number of rows that changed. */
function reseal(
  table: Place["table"],
  rows: ReadonlyArray<Row>,
  { reading, transaction }: Parts
): number {
  if (table === "sessions") return SessionTable.reseal(transaction, reading, rows)
  let count = 0
  for (const row of rows) {
    // A sealed value is bound to the name of its key. In the table `kv`, that name is the row's key. In the
    // table `history`, the name must be extracted from the row.
    const key = table === "kv" ? row.key : HistoryRecord.keyOf(row)
    const sealedValue = SealedValueStore.resealed({ key, value: row.value }, reading)
    if (sealedValue === undefined) continue
    transaction.put(table, row.key, sealedValue)
    count += 1
  }
  return count
}
