/**
 * Produces the stream of a snapshot, piece by piece, from a point-in-time view of the state (SPEC §16).
 *
 * The code is synchronous. The sender asks for the next piece only when it is ready to send that piece, so
 * only about one chunk of the state is in memory. The stream contains exactly the rows of the point-in-time
 * view.
 * Proof: `SnapshotChunks.test.ts`, `test/layers/replication/engine/SnapshotTransfer.test.ts`.
 */

import type { StateReader } from "../../storage/StateTransaction.ts"
import * as CopyCheck from "./CopyCheck.ts"
import type { CopyOf } from "./RowCopy.ts"
import { cutChunk, SnapshotEncoder, type SnapshotOf, tablesInOrder } from "./SnapshotStream.ts"

export const tablesOfFile = tablesInOrder.filter(
  (table) => table !== "history" && table !== "sessions"
)

interface Options extends Pick<CopyCheck.View, "rowCountOf"> {
  /**
   * Set `isForFile` for a backup file. A backup omits the watch history, because after a restore watchers
   * must reread the store anyway. It also omits the sessions, which a restore drops, because their recorded
   * results can hold deleted values.
   */
  readonly isForFile?: boolean
  /** If set, each row is verified, and sealed if a rewrite has asked for that. */
  readonly copyOf?: CopyOf
}

/** Produces the stream of one snapshot. Mutable. The reader's view must not change until the stream ends. */
export class SnapshotChunks {
  private readonly pieces: Generator<Buffer, undefined>

  constructor(reader: StateReader, of: SnapshotOf, options: Options = {}) {
    this.pieces = piecesOf(reader, new SnapshotEncoder(of), options)
  }

  /** Returns the next piece, or `undefined` after the last. Throws `StateDamaged` and `RecordCorrupted`. */
  next(): Buffer | undefined {
    return this.pieces.next().value
  }
}

function* piecesOf(
  reader: StateReader,
  encoder: SnapshotEncoder,
  { copyOf, isForFile = false, rowCountOf }: Options
): Generator<Buffer, undefined> {
  yield encoder.header
  for (const table of isForFile ? tablesOfFile : tablesInOrder) {
    for (const rows of CopyCheck.pagesOf({ reader, rowCountOf }, table)) {
      for (const row of rows) {
        const chunk = encoder.add({ table, key: row.key, value: copyOf?.(table, row) ?? row.value })
        if (chunk !== undefined) yield* cutChunk(chunk)
      }
    }
  }
  yield encoder.end()
}
