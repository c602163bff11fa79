/** What logs cost PostgreSQL and the application that shares it: row versions, statements, connections. */
import * as PgClient from "@effect/sql-pg/PgClient"
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Reactivity from "effect/reactivity/Reactivity"
import * as Scope from "effect/Scope"
import * as SqlClient from "effect/sql/SqlClient"
import * as TestClock from "effect/testing/TestClock"
import { answered } from "../../../../scripts/processes/Asking.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"
import { idleMillis, SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { everything, lead } from "../../../contracts/SharedLogWriter.ts"
import * as FaultySql from "../../../support/FaultySql.ts"

const scope = Scope.makeUnsafe()
let url: string
beforeAll(async () => {
  if (Postgres.missing !== undefined) return
  url = await Effect.runPromise(Scope.provide(Postgres.start({ hasStandby: false }), scope))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

/** The test clock keeps every deadline from expiring by itself. */
const test = (name: string, body: (log: string) => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.effect(name, (context) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing)
    return Effect.provideService(body(name), References.MinimumLogLevel, "None")
  })

const connect = (config: PgClient.PgPoolConfig = {}) =>
  Effect.provide(PgClient.make({ url: Redacted.make(url), ...config }), Reactivity.layer)

const open = (sql: SqlClient.SqlClient, options: SharedLogSql.Options) =>
  Layer.build(SharedLogSql.layer(options)).pipe(
    Effect.provideService(SqlClient.SqlClient, sql),
    Effect.map((context) => Context.get(context, SharedLog))
  )

const connectChanging = Effect.fnUntraced(function* (change: FaultySql.Faults["change"]) {
  const faults = Object.assign(new FaultySql.Faults(), { change })
  return Context.get(
    yield* Layer.build(FaultySql.layer(yield* connect(), faults)),
    SqlClient.SqlClient
  )
})

const names = Array.from({ length: 8 }, (_, nth) => `${nth}`)

test("confirming the leader for a read creates no new version of the log's row in PostgreSQL", (log) =>
  Effect.gen(function* () {
    const sql = yield* connect()
    const writer = yield* lead(yield* open(sql, { log }), "one")
    const version = sql.unsafe("SELECT ctid::text, xmin::text FROM sealog_log WHERE name = $1", [
      log
    ])
    const before = yield* version
    yield* writer.log.confirm(writer.lead, writer.last)
    assert.deepStrictEqual(yield* version, before)
  }))

test("idle logs poll the database with one shared query that takes no lock, even if the log that started the poll is interrupted", (log) =>
  Effect.gen(function* () {
    const statements: Array<string> = []
    const sql = yield* connectChanging((statement) => {
      statements.push(statement)
      return statement
    })
    const writers = yield* Effect.forEach(names, (name) =>
      Effect.flatMap(open(sql, { log: `${log} ${name}` }), (shared) => lead(shared, name))
    )
    for (let round = 0; round < 2; round++) {
      statements.length = 0
      const [first, ...others] = yield* Effect.forEach(writers, (writer) =>
        Effect.forkChild(writer.log.nextHead, { startImmediately: true })
      )
      yield* Fiber.interrupt(first!)
      yield* TestClock.adjust(idleMillis)
      const heads = yield* Effect.forEach(others, (fiber) => Fiber.join(fiber))
      assert.deepStrictEqual(
        heads.map((head) => head.lead.leader),
        names.slice(1)
      )
      assert.lengthOf(statements, 1)
      assert.notMatch(statements[0]!, /UPDATE|SHARE/)
    }
  }))

test("logs write through their own connections while the application's pool is exhausted, and close them afterwards", (log) =>
  Effect.gen(function* () {
    const sql = yield* connect({ maxConnections: 2, applicationName: "full" })
    const [connection] = yield* Effect.all([sql.reserve, sql.reserve])
    const query = "SELECT 1 FROM pg_stat_activity WHERE application_name = 'full'"
    const extraCount = Effect.map(
      connection.execute(query, [], undefined),
      (rows) => rows.length - 2
    )
    yield* Effect.gen(function* () {
      const logs = yield* Effect.forEach(names, (name) =>
        open(sql, { log: `${log} ${name}`, connections: 3 })
      )
      yield* Effect.forEach(logs, (shared) => lead(shared, "one"), { concurrency: "unbounded" })
      assert.oneOf(yield* extraCount, [1, 2, 3])
    }).pipe(Effect.scoped)
    yield* TestClock.withLive(answered(Effect.map(extraCount, (count) => count === 0 || undefined)))
  }))

test("a log can still write after the log that opened their shared connection pool has closed", (log) =>
  Effect.gen(function* () {
    const sql = yield* connect()
    const firstScope = yield* Scope.make()
    yield* Scope.provide(open(sql, { log }), firstScope)
    const second = yield* open(sql, { log })
    yield* Scope.close(firstScope, Exit.void)
    yield* (yield* lead(second, "one")).append("a")
    assert.deepStrictEqual(yield* everything(second), ["1.1 noop a"])
  }))

test("a log without connections of its own says in its error that the application's pool is exhausted", (log) =>
  Effect.gen(function* () {
    const sql = yield* connect({ maxConnections: 2 })
    const shared = yield* open(sql, { log, connections: 0, patience: 0 })
    yield* Effect.all([sql.reserve, sql.reserve])
    const failure = yield* Effect.forkChild(Effect.flip(shared.head), { startImmediately: true })
    yield* TestClock.adjust("5 seconds")
    assert.include((yield* Fiber.join(failure)).message, "the application's pool is exhausted")
  }))

test("a log creates its tables in the schema that an SQL client with one connection has set in search_path", (log) =>
  Effect.gen(function* () {
    const sql = yield* connect({ maxConnections: 1 })
    yield* sql.unsafe("CREATE SCHEMA tenant")
    yield* sql.unsafe("SET search_path = tenant")
    yield* lead(yield* open(sql, { log }), "one")
    assert.lengthOf(yield* sql.unsafe("SELECT 1 FROM tenant.sealog_log"), 1)
  }))

test("a log opens without retrying its optional SET STORAGE statements if the server does not support them", (log) =>
  Effect.gen(function* () {
    let count = 0
    const sql = yield* connectChanging((statement) => {
      if (!statement.includes("SET STORAGE")) return statement
      count += 1
      return "DO $$ BEGIN RAISE feature_not_supported; END $$"
    })
    yield* open(sql, { log, tablePrefix: "untuned" })
    assert.strictEqual(count, 2)
  }))
