/**
 * Reads the keys of a span from a snapshot file, with one page in memory (SPEC §16).
 *
 * The last page is passed on only after the whole file has been checked. So a span that fits in one page is
 * never taken from a cut or altered file. Proof: `test/layers/command/KvRestore.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Reading } from "../../../domain/replication/apply/SealedValueStore.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import type { Head } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import { SnapshotState } from "../../../domain/replication/snapshot/SnapshotState.ts"
import type { TableRow } from "../../../domain/replication/snapshot/SnapshotStream.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import * as Value from "../../../domain/store/kv/Value.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import type * as InputFile from "../../procedures/InputFile.ts"
import * as SnapshotReading from "./SnapshotReading.ts"
import * as SnapshotVerify from "./SnapshotVerify.ts"

/** The snapshot holds none of the selected keys. Nothing was changed. */
export class KeysNotInSnapshot extends ReadableError.Tagged("KeysNotInSnapshot") {
  override get message(): string {
    return "the snapshot holds none of the selected keys; check the spelling, or use another snapshot"
  }
}

export interface Options<Refusal> {
  readonly span: Span.Span
  readonly authentication: SnapshotReading.Authentication
  /** A page has at most this many rows, and this many bytes of keys and values unless it has one row. */
  readonly limits: { readonly rowsMax: number; readonly bytesMax: number }
  /** Can reject the file by its header. Runs before the KEK is loaded. */
  readonly accept?: (head: Head) => Effect.Effect<void, Refusal>
}

export interface Row {
  readonly key: Uint8Array
  /** The key as a read with `withExpiry` returned it, or `undefined` if the row is damaged. */
  readonly saved: KeyedValue | undefined
  readonly isSealed: boolean
}

export interface Page {
  readonly origin: SnapshotReading.Origin
  /** At least one row, in the order of the keys. */
  readonly rows: ReadonlyArray<Row>
  /** The part of the span that this page covers. The parts leave no gap. */
  readonly span: Span.Span
  readonly isLast: boolean
}

/** Passes each page to `take`. Fails if the span has no key. */
export const read = Effect.fnUntraced(function* <E, R, Refusal = never>(
  input: InputFile.Input,
  { limits, span, ...checks }: Options<Refusal>,
  take: (page: Page) => Effect.Effect<void, E, R>
) {
  const state = new SnapshotState()
  const loadReading = yield* Effect.cached(SnapshotVerify.readingOf(input.name, state))
  const bounds = Span.boundsOf(span, undefined)
  const isSelected = ({ key, table }: TableRow): boolean =>
    table === "kv" &&
    Buffer.compare(key, bounds.from) >= 0 &&
    (bounds.until === undefined || Buffer.compare(key, bounds.until) < 0)
  let page = { from: bounds.from, rows: [] as Array<Row>, bytes: 0 }
  const pageUntil = (
    origin: Page["origin"],
    until: Uint8Array | undefined,
    isLast: boolean
  ): Page => ({
    origin,
    rows: page.rows,
    span: Span.of({ from: page.from, until }),
    isLast
  })
  const { origin } = yield* SnapshotReading.read(input, {
    ...checks,
    rows: Effect.fnUntraced(function* (tableRows: ReadonlyArray<TableRow>, origin: Page["origin"]) {
      for (const tableRow of tableRows) state.add(tableRow)
      const selected = tableRows.filter(isSelected)
      if (selected.length === 0) return
      const reading = yield* loadReading
      for (const tableRow of selected) {
        const row = rowOf(tableRow, reading)
        const bytes = row.key.length + (row.saved?.value.length ?? 0)
        const isFull = page.rows.length === limits.rowsMax || page.bytes + bytes > limits.bytesMax
        if (isFull && page.rows.length > 0) {
          yield* take(pageUntil(origin, row.key, false))
          page = { from: row.key, rows: [], bytes: 0 }
        }
        page.rows.push(row)
        page.bytes += bytes
      }
    })
  })
  if (page.rows.length === 0) return yield* new KeysNotInSnapshot()
  yield* take(pageUntil(origin, bounds.until, true))
})

function rowOf(tableRow: TableRow, reading: Reading): Row {
  const { key } = tableRow
  const value = RowCheck.contentOf("kv", tableRow, reading)?.at(-1)
  if (value === undefined) return { key, saved: undefined, isSealed: false }
  const header = Result.getOrThrow(Value.decode(tableRow.value))
  const { createRevision, expiresAt, isSealed, lease = null, revision } = header
  const saved = { key, value, revision, createRevision, lease }
  return { key, saved: expiresAt === undefined ? saved : { ...saved, expiresAt }, isSealed }
}
