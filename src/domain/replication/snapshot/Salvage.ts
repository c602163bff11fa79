/**
 * Reads the sound rows of a damaged table, and says what lies between them (SPEC §26).
 *
 * A page ends at a sound row, because a damaged key cannot show where to continue.
 * Proof: `Salvage.test.ts`, `test/layers/node/restore/SkipDamaged.test.ts`.
 */

import {
  behind,
  type KeyRange,
  type Row,
  type StateReader,
  type Table
} from "../../storage/StateTransaction.ts"
import type { LostKeys } from "../../store/kv/LostKeys.ts"
import type { Reading } from "../apply/SealedValueStore.ts"
import * as RowCheck from "../integrity/RowCheck.ts"

export interface Source {
  readonly reader: StateReader
  readonly reading: Reading
  /** True if the keys come from the name tree. A key is then right even if its row's head is damaged. */
  readonly hasSealedNames: boolean
}

export interface Query extends Pick<KeyRange, "from" | "until" | "limit"> {
  /** The last key of the previous page. */
  readonly after?: Uint8Array | undefined
}

export interface Page {
  /** Empty only at the end of the range. */
  readonly rows: ReadonlyArray<Row>
  readonly lost: ReadonlyArray<LostKeys>
}

const rowsMax = 1024
const bytesMax = 256 * 1024
/** Beyond this many named keys in one page, damaged rows are reported as ranges. */
const namedMax = 256

/** Throws whatever `reader` throws in a tolerant read. */
export function page(source: Source, table: Table, query: Query): Page {
  const rows: Array<Row> = []
  const lost: Array<LostKeys> = []
  let { after, from = new Uint8Array() } = query
  /** The damaged keys since the last sound row, or `undefined` if they cannot all be named. */
  let run: Array<Uint8Array> | undefined = []
  const endRun = (before?: Uint8Array) => {
    lost.push(
      ...(run?.map((key) => ({ key })) ?? [{ ...(after && { after }), ...(before && { before }) }])
    )
    run = []
  }
  while (rows.length === 0) {
    const range = { from, until: query.until, limit: rowsMax, bytesMax, isTolerant: true }
    const batch = source.reader.range(table, range)
    for (const [at, row] of batch.entries()) {
      if (rows.length === query.limit) break
      const isPlaced = isInOrder(from, row, batch[at + 1])
      if (isPlaced) from = behind(row.key)
      if (isPlaced && RowCheck.isSound(table, row, source.reading)) {
        endRun(row.key)
        rows.push(row)
        after = row.key
      } else if (isPlaced && hasName(source, row) && lost.length + (run?.length ?? 0) < namedMax) {
        run?.push(row.key)
      } else run = undefined
    }
    if (from === range.from) {
      endRun()
      break
    }
  }
  return { rows, lost }
}

const hasName = ({ hasSealedNames }: Source, { damage, lost }: Row): boolean =>
  lost === undefined && (damage !== "head" || hasSealedNames)

/** Without checksums, a damaged key shows only in the order: it is too low, or above the next row's key. */
function isInOrder(from: Uint8Array, { key }: Row, next: Row | undefined): boolean {
  if (Buffer.compare(key, from) < 0) return false
  return (
    next === undefined || Buffer.compare(key, next.key) < 0 || Buffer.compare(next.key, from) < 0
  )
}
