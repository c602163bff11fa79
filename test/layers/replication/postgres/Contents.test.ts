/** SPEC §25: what the audit reads about the snapshot of a log in a database. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { SqlClient } from "effect/sql/SqlClient"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import type { ClusterId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as SnapshotFile from "../../../../src/domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../../src/domain/replication/snapshot/SnapshotProof.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as Contents from "../../../../src/layers/replication/postgres/Contents.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { MemoryDatabase, SharedLog, SharedLogMemory, SharedLogSql } from "../../../../src/shared.ts"
import { answered, lead } from "../../../contracts/SharedLogWriter.ts"
import * as DatabaseService from "../../../support/DatabaseService.ts"
import * as FaultySql from "../../../support/FaultySql.ts"
import { csprng, kek } from "../../../support/MemoryNode.ts"

const clusterId = "1".repeat(32) as ClusterId
const level = Level.sealedNames - 1

/** Writes three entries and their snapshot, and trims the first entry. */
const fill = Effect.fnUntraced(function* (snapshot: Uint8Array) {
  const log = yield* SharedLog
  const writer = yield* lead(log, "n1")
  yield* writer.write({ texts: ["a", "b", "c"] })
  yield* answered(
    log.saveSnapshot(writer.lead, { at: writer.last, bytes: Stream.succeed(snapshot) })
  )
  yield* answered(log.trim(writer.lead, 1 as LogIndex))
})
const contents = SharedLog.use((log) => Contents.read(log, Effect.void))

it.effect.each([true, false])(
  "the audit reads a snapshot's index, and its level only if the file has a key: %s",
  (hasKey) =>
    Effect.gen(function* () {
      const { key, wrapped } = yield* (yield* Keystore).drawFileKey(clusterId, undefined)
      const head: SnapshotFile.Head = {
        level,
        clusterId,
        savedAtMillis: 0,
        index: 3 as LogIndex,
        revision: 1 as Revision,
        slot: hasKey ? { keyId: key.id, wrapped } : undefined,
        origin: SnapshotProof.unknown
      }
      yield* fill(new SnapshotFile.SnapshotFileWriter(head, hasKey ? key : undefined).begin)
      expect(yield* contents).toEqual({
        firstIndex: 2,
        snapshot: { index: 3, sealedLevel: hasKey ? level : undefined },
        leftoverPieceCount: 0
      })
    }).pipe(
      Effect.provide([
        SharedLogMemory.layer({ database: new MemoryDatabase(), log: "log" }),
        Layer.provide(KeystoreLive.layer, [kek(), csprng(1)])
      ])
    )
)

DatabaseService.it(
  "the audit counts every piece of a log's other snapshots in PostgreSQL",
  function* () {
    const { primary } = yield* Postgres.startAlone
    const sql = yield* FaultySql.connect(primary.url)
    // The ids sort before and after the id of the current snapshot.
    const leavePieces = sql.unsafe(`INSERT INTO test_piece VALUES
    ('log', '!', 0, ''), ('log', '!', 1, ''), ('log', 'zz', 0, ''), ('other', 'zz', 0, '')`)
    const { leftoverPieceCount } = yield* fill(Buffer.from("current")).pipe(
      Effect.andThen(leavePieces),
      Effect.andThen(contents),
      Effect.provide(SharedLogSql.layer({ log: "log", tablePrefix: "test" })),
      Effect.provideService(SqlClient, sql)
    )
    expect(leftoverPieceCount).toBe(3)
  }
)
