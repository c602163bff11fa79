/**
 * Opens the tables that `cb64c79` has written to a PostgreSQL. `cb64c79.sql.gz` is their `pg_dump`.
 *
 * Each log has the keys `patient-0` to `patient-59`, and a key that was deleted. The encrypted logs were cut
 * over after ten keys, and their DEKs rotated. `moved` was cut over in a directory. The KEK is 32 bytes of 7.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { gunzipSync } from "node:zlib"
import * as PgClient from "@effect/sql-pg/PgClient"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as SqlClient from "effect/sql/SqlClient"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import { SharedLogSql, SharedNode } from "../../src/shared.ts"
import { kek } from "../support/MemoryNode.ts"
import { get, put } from "../support/NodeCalls.ts"

const encrypted = ["encrypted", "encrypted-compacted", "moved"]

const open = (log: string, options?: SharedNode.Options) =>
  Layer.provide(SharedNode.layerKv(options), [SharedLogSql.layer({ log }), kek()])

const loadDump = Effect.gen(function* () {
  const sql = yield* SqlClient.SqlClient
  const dump = gunzipSync(readFileSync(join(import.meta.dirname, "cb64c79.sql.gz"))).toString()
  for (const statement of dump.trim().split(";\n")) yield* sql.unsafe(statement)
})

const assertWhole = Effect.gen(function* () {
  for (let at = 0; at < 60; at++) assert.strictEqual(yield* get(`patient-${at}`), `value-${at}`)
  assert.isUndefined(yield* get("deleted"))
})

const showsKeyNames = Effect.fnUntraced(function* (log: string) {
  const sql = yield* SqlClient.SqlClient
  const rows = yield* sql<{ body: Uint8Array }>`SELECT body FROM sealog_entry WHERE log = ${log}
    UNION ALL SELECT body FROM sealog_piece WHERE log = ${log}
    UNION ALL SELECT body FROM sealog_record WHERE log = ${log}`
  return rows.some(({ body }) => Buffer.from(body).includes("patient-"))
})

const useTables = Effect.gen(function* () {
  yield* loadDump
  // A snapshot with this value takes several rows.
  const large = "x".repeat(600_000)
  for (const log of ["plaintext", "plaintext-compacted", ...encrypted]) {
    yield* Effect.provide(Effect.andThen(assertWhole, put("new", large)), open(log))
    assert.isTrue((yield* Effect.provide(get("new"), open(log))) === large, log)
  }
  for (const log of encrypted) {
    assert.isTrue(yield* showsKeyNames(log), log)
    yield* Effect.provide(Effect.void, open(log, { sealing: "convert" }))
    assert.isFalse(yield* showsKeyNames(log), log)
    yield* Effect.provide(assertWhole, open(log, { sealing: "required" }))
  }
})

it.live(
  "a shared log that release cb64c79 wrote to PostgreSQL opens with all its data, accepts writes, and can be encrypted",
  (context) =>
    Effect.gen(function* () {
      context.skip(Postgres.missing !== undefined, Postgres.missing)
      const url = Redacted.make(yield* Postgres.start({ hasStandby: false }))
      yield* Effect.provide(useTables, PgClient.layer({ url }))
    }).pipe(Effect.scoped, Effect.provideService(References.MinimumLogLevel, "None"))
)
