/**
 * Reads the sound rows of a stopped node's state as a snapshot file, for `recover --skip-damaged` (SPEC §26).
 *
 * The file is not encrypted, so it must stay in memory. It omits the tables that a restore drops.
 * Proof: `test/layers/node/restore/SkipDamaged.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import type { GroupId } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as CopyCheck from "../../../domain/replication/snapshot/CopyCheck.ts"
import * as RowCopy from "../../../domain/replication/snapshot/RowCopy.ts"
import * as Salvage from "../../../domain/replication/snapshot/Salvage.ts"
import { SnapshotFileWriter } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../domain/replication/snapshot/SnapshotProof.ts"
import * as SnapshotState from "../../../domain/replication/snapshot/SnapshotState.ts"
import {
  SnapshotEncoder,
  type TableRow
} from "../../../domain/replication/snapshot/SnapshotStream.ts"
import { behind, type StateReader, type Table } from "../../../domain/storage/StateTransaction.ts"
import type { LostKeys } from "../../../domain/store/kv/LostKeys.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as WallClock from "../../base/runtime/WallClock.ts"
import * as Rescue from "./Rescue.ts"

/** Returns the file's bytes and its position in the log. The losses are complete once the bytes end. */
export const open = Effect.fnUntraced(function* (
  groupId: GroupId,
  place: Rescue.Place,
  { losses }: Rescue.Rescued
) {
  const keystore = yield* Keystore
  const environment = yield* Rescue.open(place)
  const { file } = environment
  const head = yield* Effect.fromResult(
    ReplicatedState.loadHead(without(file.reader, ["writers"]), groupId)
  )
  if (head === undefined)
    return yield* new RecordCorrupted({ record: "applied", groupId, reason: "missing" })
  if (head.sidecar.keys.length > 0) yield* keystore.unwrap(head.sidecar.keys)
  yield* attempt(() => file.unlock(keystore.get))
  const { reader, rowCountOf } = yield* environment.reading
  const { lostRecords, state } = yield* attempt(() => soundState(reader, groupId))
  const source = {
    reader,
    reading: CopyCheck.readingOf(state, keystore.get),
    hasSealedNames: file.head !== undefined
  }
  const lost: Array<LostKeys> = []
  const loss = losses.find(({ table }) => table === "kv")
  let lostCount = 0
  function* rows(): Generator<TableRow> {
    yield* SnapshotState.rowsOf(state)
    const count = yield* soundRows(
      source,
      "kv",
      lost,
      RowCopy.copyOf(source.reading, state.resealing)
    )
    // Rows can vanish without a trace, except in the count.
    lostCount = Math.max(lost.length, rowCountOf("kv") + (loss?.rowCount ?? 0) - count)
    const areNamed = lost.every(({ key }) => key)
    if (areNamed && source.hasSealedNames) lostCount = lost.length
    if (areNamed && lost.length < lostCount) lost.push({})
    yield* soundRows(source, "leases", [])
  }
  const frames = framesOf(state, rows(), yield* WallClock.nowMillis)
  const bytes = Stream.fromIteratorSucceed(frames, 1)
  return { bytes, state, losses: () => ({ lost, lostCount, lostRecords }) }
})

/** Hides these tables. Of `sidecar`, the first record stays, which holds the wrapped keys. */
const without = (reader: StateReader, hidden: ReadonlyArray<Table>): StateReader => ({
  get: (table, key) =>
    hidden.includes(table) && key[0] !== 0 ? undefined : reader.get(table, key),
  range: (table, range) => (hidden.includes(table) ? [] : reader.range(table, range))
})

/** The tables of metadata without which the keys can still be saved. */
export type LostRecords = "members" | "sidecar"

/** Loads the metadata without its damaged parts. A restore drops the writers anyway. */
function soundState(
  reader: StateReader,
  groupId: GroupId
): { state: ReplicatedState.ReplicatedState; lostRecords: ReadonlyArray<LostRecords> } {
  const load = (...hidden: ReadonlyArray<Table>) =>
    ReplicatedState.load(without(reader, ["writers", ...hidden]), groupId)
  const lostRecords: Array<LostRecords> = []
  if (Result.isFailure(load("members"))) lostRecords.push("sidecar")
  if (!Result.getOrUndefined(load("sidecar"))?.members.byId.size) lostRecords.push("members")
  const state = Result.getOrThrow(load(...lostRecords))!
  // The lost records may have denied access to local users.
  if (lostRecords.includes("members"))
    state.members = { ...state.members, level: Level.automatic, isClosed: true }
  return { state, lostRecords }
}

/** Yields the table's sound rows, and returns their number. */
function* soundRows(
  source: Salvage.Source,
  table: Table,
  lost: Array<LostKeys>,
  copyOf: RowCopy.CopyOf = (_, row) => row.value
): Generator<TableRow, number> {
  let after: Uint8Array | undefined
  let count = 0
  do {
    const page = Salvage.page(source, table, { after, from: after && behind(after) })
    lost.push(...page.lost)
    for (const row of page.rows) yield { table, key: row.key, value: copyOf(table, row) }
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
