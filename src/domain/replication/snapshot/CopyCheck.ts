/**
 * Verifies the tables that a snapshot, a backup or a scrub copies, so that damage does not spread (SPEC §26).
 * `RowCopy` verifies each row.
 *
 * Proof: `CopyCheck.test.ts`, `test/layers/replication/engine/DamagedCopies.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import { Counters } from "../../base/telemetry/Counters.ts"
import type { KeyLookup } from "../../encryption/Envelope.ts"
import type { GroupId } from "../../Ids.ts"
import { behind, type Row, type StateReader, type Table } from "../../storage/StateTransaction.ts"
import type { ReplicatedState } from "../apply/ReplicatedState.ts"
import type { Reading } from "../apply/SealedValueStore.ts"
import { hasSoundMetadata } from "../integrity/StateScan.ts"
import { StateDamaged } from "./Errors.ts"

/**
 * Returns what is needed to open the rows of this state. The result keeps its own references to the data
 * keys, because a key may be retired during the copy. Its counters are not the node's.
 */
export function readingOf(
  { applied, groupId, sidecar }: Pick<ReplicatedState, "applied" | "groupId" | "sidecar">,
  keys: KeyLookup
): Reading {
  const dataKeys = new Map(sidecar.keys.map(({ id }) => [id, keys(id)]))
  const { revision } = applied
  return { counters: new Counters(), groupId, keys: (id) => dataKeys.get(id), revision, sidecar }
}

/** Throws `StateDamaged` if one of the records is damaged that `RowCopy` cannot judge alone. */
export function requireSoundMetadata(reader: StateReader, groupId: GroupId): void {
  if (hasSoundMetadata(reader, groupId)) return
  throw new StateDamaged({ detail: "a record of the metadata fails its check" })
}

/** A state that does not change while it is read. */
export interface View {
  readonly reader: StateReader
  /** The store's own count of a table's rows. */
  readonly rowCountOf?: ((table: Table) => number) | undefined
}

/** The limits of one read from the state: at most `limit` rows, and about `bytesMax` bytes. */
const page = { limit: 1024, bytesMax: 256 * 1024 } as const

/** Yields a whole table. Throws `StateDamaged` if a key is out of order, or if the count of rows is wrong. */
export function* pagesOf(
  { reader, rowCountOf }: View,
  table: Table
): Generator<ReadonlyArray<Row>> {
  let last: Uint8Array | undefined
  let count = 0
  for (;;) {
    const rows = reader.range(table, { from: last && behind(last), ...page })
    if (rows.length === 0) break
    last = requireAscending(table, rows, last)
    count += rows.length
    yield rows
  }
  requireCount(table, count, rowCountOf?.(table) ?? count)
}

/** Throws `StateDamaged` unless the keys ascend from above `before`. Returns the last key. */
export function requireAscending(
  table: Table,
  rows: ReadonlyArray<Row>,
  before: Uint8Array | undefined
): Uint8Array | undefined {
  let last = before
  for (const { key } of rows) {
    if (last !== undefined && Buffer.compare(last, key) >= 0) {
      throw new StateDamaged({ detail: `the keys of the table ${table} are out of order` })
    }
    last = key
  }
  return last
}

/** Throws `StateDamaged` unless a copy has as many rows as the store has counted. */
export function requireCount(table: Table, count: number, expected: number): void {
  if (count === expected) return
  throw new StateDamaged({ detail: `the table ${table} has ${count} rows instead of ${expected}` })
}

export const failureOf = ({ reason }: RecordCorrupted): StateDamaged =>
  new StateDamaged({ detail: `a record is unreadable (${reason})` })

/** Runs one step of a copy, and returns any damage that the step meets as a failure. */
export function attempt<A>(step: () => A): Result.Result<A, StateDamaged> {
  try {
    return Result.succeed(step())
  } catch (error) {
    if (error instanceof StateDamaged) return Result.fail(error)
    if (!(error instanceof RecordCorrupted)) throw error
    return Result.fail(failureOf(error))
  }
}
