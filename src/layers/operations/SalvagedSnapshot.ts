/**
 * Reads the sound rows of a stopped node's state as a snapshot file, for `recover --skip-damaged` (SPEC §26).
 *
 * The file is not encrypted, so it must stay in memory. It omits the tables that a restore drops.
 * Proof: `test/layers/operations/SkipDamaged.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { GroupId } from "../../domain/Ids.ts"
import type { LostKeys } from "../../domain/kv/LostKeys.ts"
import * as CopyCheck from "../../domain/snapshot/CopyCheck.ts"
import * as Salvage from "../../domain/snapshot/Salvage.ts"
import { SnapshotFileWriter } from "../../domain/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../domain/snapshot/SnapshotProof.ts"
import * as SnapshotState from "../../domain/snapshot/SnapshotState.ts"
import { SnapshotEncoder, type TableRow } from "../../domain/snapshot/SnapshotStream.ts"
import { behind, type Table } from "../../domain/state/StateTransaction.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { attempt } from "../runtime/SynchronousFailure.ts"

/** Returns the file's bytes and its position in the log. `lost` is complete once the bytes have ended. */
export const open = Effect.fnUntraced(function* (groupId: GroupId) {
  const keystore = yield* Keystore
  const store = yield* StateStore
  const head = yield* Effect.fromResult(ReplicatedState.loadHead(store.reader, groupId))
  if (head === undefined)
    return yield* new RecordCorrupted({ record: "applied", groupId, reason: "missing" })
  if (head.sidecar.keys.length > 0) yield* keystore.unwrap(head.sidecar.keys)
  yield* attempt(() => store.unlock(keystore.get))
  const { reader, rowCountOf } = yield* store.snapshot
  const state = (yield* Effect.fromResult(ReplicatedState.load(reader, groupId)))!
  const source = {
    reader,
    reading: CopyCheck.readingOf(state, keystore.get),
    hasSealedNames: store.names() !== undefined
  }
  const lost: Array<LostKeys> = []
  function* rows(): Generator<TableRow> {
    yield* SnapshotState.rowsOf(state)
    const count = yield* soundRows(source, "kv", lost)
    // Rows can vanish without a trace, except in the count.
    if (lost.every(({ key }) => key) && count + lost.length < rowCountOf("kv")) lost.push({})
    yield* soundRows(source, "leases", [])
  }
  const frames = framesOf(state, rows(), yield* Clock.currentTimeMillis)
  return { bytes: Stream.fromIteratorSucceed(frames, 1), position: state.applied, lost }
})

/** Yields the table's sound rows, and returns their number. */
function* soundRows(
  source: Salvage.Source,
  table: Table,
  lost: Array<LostKeys>
): Generator<TableRow, number> {
  let after: Uint8Array | undefined
  let count = 0
  do {
    const page = Salvage.page(source, table, { after, from: after && behind(after) })
    lost.push(...page.lost)
    for (const row of page.rows) yield { table, ...row }
    count += page.rows.length
    after = page.rows.at(-1)?.key
  } while (after !== undefined)
  return count
}

function* framesOf(
  { applied, members, sidecar }: ReplicatedState.ReplicatedState,
  rows: Iterable<TableRow>,
  savedAtMillis: number
): Generator<Uint8Array> {
  const { index, revision, term } = applied
  const place = {
    level: members.level,
    clusterId: sidecar.clusterId,
    savedAtMillis,
    index,
    revision
  }
  const writer = new SnapshotFileWriter(
    { ...place, slot: undefined, origin: SnapshotProof.unknown },
    undefined
  )
  const encoder = new SnapshotEncoder({
    ceiling: index,
    cutover: sidecar.raftEnvelopeCutoverIndex,
    term
  })
  yield writer.begin
  yield writer.frame(encoder.header, false)
  for (const row of rows) {
    const chunk = encoder.add(row)
    if (chunk !== undefined) yield writer.frame(chunk, false)
  }
  yield writer.frame(encoder.end(), true)
}
