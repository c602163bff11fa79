/**
 * Verifies every row of one member's state, page by page (SPEC §26). Each page may come from a newer commit,
 * so a scan keeps a view open only to pass a writer.
 * Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { GroupId, LogIndex, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { behind, keyBytesMax, type Row, type StateReader } from "../../storage/StateTransaction.ts"
import * as HistoryRecord from "../../store/watch/HistoryRecord.ts"
import * as ReplicatedState from "../apply/ReplicatedState.ts"
import type { Reading } from "../apply/SealedValueStore.ts"
import { type Finding, Findings } from "./Finding.ts"
import * as RowCheck from "./RowCheck.ts"

/** What a node needs to open its rows, apart from the state itself. */
export type Opening = Pick<Reading, "counters" | "groupId" | "keys">

/** The limits of one read, which takes a few milliseconds. */
export const page = { limit: 256, bytesMax: 256 * Limits.kibibyte, isTolerant: true } as const

export const noKey: Uint8Array = new Uint8Array(0)

/** Describes the commit that `reader` shows. Throws `RecordCorrupted`. */
export function readingOf(
  reader: StateReader,
  opening: Opening
): Reading & { readonly index: LogIndex } {
  const { groupId } = opening
  const head = Result.getOrUndefined(ReplicatedState.loadHead(reader, groupId))
  if (head === undefined) {
    throw new RecordCorrupted({ record: "sidecar", groupId, reason: "inconsistent" })
  }
  const { index, revision } = head.applied
  return { ...opening, sidecar: head.sidecar, index, revision }
}

/** Where a pass that began at `revision` ends. Without an end, it could follow the history for ever. */
export const endOf = (table: RowCheck.CheckedTable, revision: number): Uint8Array | undefined =>
  table === "history" ? HistoryRecord.from((revision + 1) as Revision) : undefined

/** Returns `undefined` if `read` meets damage. */
export function unlessDamaged<A>(read: () => A): A | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof RecordCorrupted) return undefined
    throw error
  }
}

/**
 * Returns where a pass continues after the key `last`, or `undefined` at the end of the table. If `view`
 * lacks that key, the pass is among newer rows, and continues at the view's next row.
 */
export function keyAfter(
  table: RowCheck.CheckedTable,
  last: Uint8Array,
  view: StateReader | undefined
): Uint8Array | undefined {
  const rows = view && unlessDamaged(() => view.range(table, { ...page, from: last, limit: 1 }))
  if (rows === undefined) return behind(last)
  const [row] = rows
  if (row === undefined) return undefined
  return row.damage === undefined && Buffer.compare(row.key, last) > 0 ? row.key : behind(last)
}

/** How often a scan reads one page again because damage has ended its view. */
const repeatsMax = 8

/** One pass over the state. Mutable. */
export class StateScan {
  readonly findings = new Findings()
  seenCount = 0
  private readonly opening: Opening
  private tables: ReadonlyArray<RowCheck.CheckedTable> = RowCheck.tables
  private from = noKey
  private repeatCount = 0
  private firstRevision: Revision | undefined

  constructor(opening: Opening) {
    this.opening = opening
  }

  get isComplete(): boolean {
    return this.tables.length === 0
  }

  /** The table that the scan is in, unless it is complete. */
  get table(): RowCheck.CheckedTable | undefined {
    return this.tables[0]
  }

  /**
   * Verifies at least one page, and goes on until `isOver` returns true. `view` is for {@link keyAfter}, and
   * applies only to the current table.
   */
  advance(reader: StateReader, isOver: () => boolean, view?: StateReader): void {
    const reading = unlessDamaged(() => readingOf(reader, this.opening))
    const isFirst = this.firstRevision === undefined
    if (
      reading === undefined ||
      (isFirst && !unlessDamaged(() => hasSoundMetadata(reader, reading.groupId)))
    ) {
      this.findings.add({ problem: "damaged", table: "metadata", key: noKey })
    }
    if (reading === undefined) {
      this.tables = []
      return
    }
    this.firstRevision ??= reading.revision
    const { table } = this
    do this.verifyPage(reader, reading, this.firstRevision, this.table === table ? view : undefined)
    while (!this.isComplete && this.repeatCount === 0 && !isOver())
  }

  private verifyPage(
    reader: StateReader,
    reading: Reading,
    firstRevision: Revision,
    view: StateReader | undefined
  ): void {
    const { from } = this
    const table = this.tables[0]!
    const until = endOf(table, firstRevision)
    const rows = unlessDamaged(() => reader.range(table, { ...page, from, until }))
    const damaged = rows?.filter(
      (row) => !RowCheck.isSound(table, row, reading) || !isInPlace(reader, table, row)
    )
    // In a view that has failed for good, sound rows look damaged too.
    const hasViewFailed =
      damaged?.length !== 0 && !unlessDamaged(() => readingOf(reader, this.opening))
    if (hasViewFailed && this.repeatCount++ < repeatsMax) return
    this.repeatCount = 0
    if (hasViewFailed) this.findings.add({ problem: "unreadable", table, key: from })
    else for (const row of damaged ?? []) this.findings.add(findingOf(table, row, reading))
    this.seenCount += rows?.length ?? 0
    const last = rows?.at(-1)
    const isInOrder = last !== undefined && Buffer.compare(last.key, from) >= 0
    const next = isInOrder ? keyAfter(table, last.key, view) : undefined
    if (next !== undefined) {
      this.from = next
      return
    }
    if (!isInOrder && rows?.length !== 0)
      this.findings.add({ problem: "unreadable", table, key: from })
    this.tables = this.tables.slice(1)
    this.from = noKey
  }
}

function findingOf(table: RowCheck.CheckedTable, row: Row, reading: Reading): Finding {
  const { isOnDamagedPage, key, lost } = row
  // No delete reaches such a row. A sound row is a finding only because a lookup misses it.
  if (isOnDamagedPage || RowCheck.isSound(table, row, reading))
    return { problem: "unreadable", table, key, until: behind(key) }
  if (lost === undefined) return { problem: "damaged", table, key }
  const { from = noKey, until } = lost
  return { problem: "unreadable", table, key: from, ...(until && { until }) }
}

/** A row with a damaged key, or under a damaged branch, appears in a range, but a lookup misses it. */
const isInPlace = (reader: StateReader, table: RowCheck.CheckedTable, { key }: Row): boolean =>
  key.length >= 1 &&
  key.length <= keyBytesMax &&
  unlessDamaged(() => reader.get(table, key, 1)) !== undefined

/** Loading verifies every record of the tables that a scan does not walk. */
export const hasSoundMetadata = (reader: StateReader, groupId: GroupId): boolean =>
  Result.getOrUndefined(ReplicatedState.load(reader, groupId)) !== undefined
