/** A log keeps its promises on a real PostgreSQL whose provider has changed the defaults (SPEC §25). */
import { writeFileSync } from "node:fs"
import * as PgClient from "@effect/sql-pg/PgClient"
import { afterAll, beforeAll, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import * as Reactivity from "effect/reactivity/Reactivity"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { SqlClient } from "effect/sql/SqlClient"
import { answered } from "../../../../scripts/processes/Asking.ts"
import { hangMillis } from "../../../../scripts/processes/HangGuard.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import type { Term } from "../../../../src/domain/Ids.ts"
import { Kv, NodeProcedures, runProcedure } from "../../../../src/index.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { SharedLogSql, SharedNode } from "../../../../src/shared.ts"
import { at, everything, lead, start } from "../../../contracts/SharedLogWriter.ts"
import * as FaultySql from "../../../support/FaultySql.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { writesOf } from "./LateNetwork.ts"

const scope = Scope.makeUnsafe()
let server: Postgres.Server

const connect = (config: PgClient.PgPoolConfig = {}) =>
  Effect.provide(PgClient.make({ url: Redacted.make(server.url), ...config }), Reactivity.layer)

/** Uses a new connection, because a crash ends the others. */
const query = (text: string) =>
  Effect.scoped(Effect.flatMap(connect(), (sql) => sql.unsafe<Record<string, unknown>>(text)))

const awaitRow = (text: string) => answered(Effect.map(query(text), ([row]) => row))

/** Changes a setting of the server until the scope closes. */
const configure = Effect.fnUntraced(function* (name: string, value: string) {
  const set = (to: unknown) =>
    Effect.andThen(
      server.query(`ALTER SYSTEM SET ${name} = '${to}'`, "SELECT pg_reload_conf()"),
      awaitRow(`SELECT 1 WHERE current_setting('${name}') = '${to}'`)
    )
  const before = yield* awaitRow(`SHOW ${name}`)
  yield* Effect.acquireRelease(set(value), () => set(before[name]))
})

beforeAll(async () => {
  if (Postgres.missing !== undefined) return
  const setUp = Effect.gen(function* () {
    server = (yield* Postgres.startAlone).primary
    // A commit that does not wait for the disk then stays in memory until the crash.
    yield* server.query("ALTER SYSTEM SET wal_writer_delay = '10s'")
    const { hba_file } = yield* awaitRow("SHOW hba_file")
    writeFileSync(String(hba_file), "host all postgres all trust\nhost all all all scram-sha-256\n")
    yield* server.query("SELECT pg_reload_conf()")
  })
  await Effect.runPromise(Scope.provide(setUp, scope))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

let tablePrefix = ""
let testCount = 0
let lines = new LogLines()
const warnings = (pattern = /./) =>
  lines.all
    .filter(({ level, message }) => level === "Warn" && pattern.test(String(message)))
    .map(({ message }) => String(message))

const test = (title: string, body: () => Effect.fn.Return<void, unknown, Scope.Scope>) =>
  it.live(title, (context) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing)
    tablePrefix = `test${testCount++}`
    lines = new LogLines()
    return Effect.provide(Effect.gen(body), Logger.layer([lines.logger]))
  })

const logOf = (sql: SqlClient, options: Partial<SharedLogSql.Options> = {}) =>
  Layer.provide(
    SharedLogSql.layer({ log: "log", tablePrefix, answerWithin: hangMillis, ...options }),
    Layer.succeed(SqlClient, sql)
  )

const open = (...args: Parameters<typeof logOf>) =>
  Effect.map(Layer.build(logOf(...args)), Context.get(SharedLog))

const withFaults = (sql: SqlClient, faults: FaultySql.Faults) =>
  Effect.map(Layer.build(FaultySql.layer(sql, faults)), Context.get(SqlClient))

/** Writes, reads and encrypts a log. The server crashes before and after the encryption. */
const runContract = Effect.fnUntraced(function* (sql: SqlClient, change = Effect.void) {
  const node = (options: SharedNode.Options) =>
    Effect.provide(Layer.provide(SharedNode.layerKv(options), [logOf(sql), kek()]))
  const acknowledged: Array<string> = []
  const read = (key: string) =>
    Effect.map(Kv.getText(key), (value) => expect(value).toBe(`secret ${key}`))
  let keyCount = 0
  const writeAndRead = Effect.gen(function* () {
    const key = `key${keyCount++}`
    yield* Kv.put(key, `secret ${key}`)
    acknowledged.push(key)
    yield* read(key)
  })
  const work = Effect.replicateEffect(writeAndRead, 40, { concurrency: 8 })
  const encrypt = runProcedure(NodeProcedures.encryptEverything())
  yield* Effect.gen(function* () {
    yield* Effect.all([work, change, work])
    expect(warnings(/cannot use/)).toEqual([])
    yield* server.crash
    const [result] = yield* Effect.all([encrypt, work], { concurrency: 2 })
    expect(result.isClean).toBe(true)
    yield* server.crash
  }).pipe(node({ beginSealed: false }))
  for (const table of ["entry", "piece"]) {
    const plaintext = `SELECT 1 FROM ${tablePrefix}_${table} WHERE position('secret' IN body) > 0`
    expect(yield* query(plaintext)).toEqual([])
  }
  yield* node({ sealing: "required" })(Effect.forEach(acknowledged, read, { concurrency: 64 }))
  expect(warnings(/serialize/)).toEqual([])
})

for (const [name, value] of [
  ["synchronous_commit", "on"],
  ["synchronous_commit", "off"],
  ["fsync", "off"],
  ["default_transaction_isolation", "repeatable read"],
  ["default_transaction_isolation", "serializable"]
] as const) {
  test(`a log keeps its acknowledged writes and stays encrypted across PostgreSQL crashes, with the server setting ${name} = ${value}`, function* () {
    yield* configure(name, value)
    yield* runContract(yield* connect())
    expect(warnings(/fsync/)).toHaveLength(name === "fsync" ? 1 : 0)
  })
}

/** Creates a role with the password `first-word`. Its client reconnects after `connectionTTL`. */
const connectAsRole = (password: PgClient.PgPoolConfig["password"], connectionTTL: number) =>
  Effect.andThen(
    server.query(
      `CREATE ROLE ${tablePrefix} LOGIN PASSWORD 'first-word'`,
      `GRANT ALL ON SCHEMA public TO ${tablePrefix}`
    ),
    connect({ username: tablePrefix, password, connectionTTL, maxConnections: 4 })
  )
const changePassword = Effect.suspend(() =>
  server.query(`ALTER ROLE ${tablePrefix} PASSWORD 'second-word'`)
)

test("a log keeps its acknowledged writes and stays encrypted across PostgreSQL crashes, after the database password has changed", function* () {
  let password = "first-word"
  const current = Effect.sync(() => Redacted.make(password))
  const change = Effect.map(changePassword, () => {
    password = "second-word"
  })
  yield* runContract(yield* connectAsRole(current, hangMillis), change)
})

test("if PostgreSQL rejects the password, the logs that share an SQL client emit a single warning, which does not show the password", function* () {
  const sql = yield* connectAsRole(Redacted.make("first-word"), 0)
  const logs = yield* Effect.forEach(["a", "b", "c"], (log) => open(sql, { log }))
  yield* changePassword
  // The pool may still have connections from before the change.
  for (const log of logs) yield* Effect.flip(Effect.replicateEffect(log.head, 10))
  expect(warnings()).toEqual([expect.stringContaining("password authentication failed")])
  expect(JSON.stringify(lines.all)).not.toContain("-word")
})

test("opening a log warns and retries if the database password cannot be loaded at first", function* () {
  const password = Effect.suspend(() =>
    warnings().length === 0 ? Effect.die("first-word") : Effect.succeed(Redacted.make("first-word"))
  )
  yield* lead(yield* open(yield* connectAsRole(password, hangMillis)), "one")
  expect(warnings()).toEqual([expect.stringContaining("`password`")])
  expect(JSON.stringify(lines.all)).not.toContain("-word")
})

for (const setting of ["off", "local", "remote_write", "on", "remote_apply"]) {
  const expected = setting === "off" ? "local" : setting
  test(`every write commits with synchronous_commit = ${expected}, and the SQL session keeps its own value ${setting}`, function* () {
    const startupOptions = `-c synchronous_commit=${setting}`
    const sql = yield* connect({ maxConnections: 1, startupOptions })
    const unsent = new Map(writesOf(tablePrefix))
    const faults = new FaultySql.Faults()
    faults.change = (statement) => {
      unsent.delete(statement)
      return statement
    }
    const log = yield* open(yield* withFaults(sql, faults))
    // A deferred trigger sees the setting with which its transaction commits.
    yield* sql.unsafe("CREATE TEMP TABLE commits (setting text)")
    yield* sql.unsafe(`CREATE FUNCTION pg_temp.note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      INSERT INTO commits VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$`)
    for (const table of ["log", "piece"]) {
      yield* sql.unsafe(`CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE OR DELETE
        ON ${tablePrefix}_${table} INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pg_temp.note()`)
    }
    const writer = yield* lead(log, "one")
    yield* log.begin(writer.lead, start)
    yield* writer.append("a", "b")
    for (const index of [1, 2]) {
      yield* log.saveSnapshot(writer.lead, { at: at(1, index), bytes: Stream.make(Buffer.of(1)) })
    }
    yield* log.trim(writer.lead, writer.last.index)
    expect([...unsent.values()]).toEqual([])
    expect(yield* sql.unsafe("SELECT DISTINCT * FROM commits")).toEqual([{ setting: expected }])
    expect(yield* sql.unsafe("SHOW synchronous_commit")).toEqual([{ synchronous_commit: setting }])
  })
}

test("opening a log creates a table again if the table is missing after the first CREATE TABLE", function* () {
  const faults = new FaultySql.Faults()
  let createCount = 0
  faults.change = (statement) =>
    statement.includes(`EXISTS ${tablePrefix}_record`) && createCount++ === 0
      ? "SELECT 1"
      : statement
  const log = yield* open(yield* withFaults(yield* connect(), faults))
  expect((yield* log.records).size).toBe(0)
})

const serializable = { startupOptions: "-c default_transaction_isolation=serializable" }

/** Updates the head while `call` waits for it, as an append of a busy leader does. */
const duringUpdate = Effect.fnUntraced(function* <A, E>(call: Effect.Effect<A, E>) {
  const other = yield* (yield* connect()).reserve
  const run = (statement: string) => other.execute(statement, [], undefined)
  yield* Effect.andThen(run("BEGIN"), run(`UPDATE ${tablePrefix}_log SET term = term`))
  const fiber = yield* Effect.forkChild(call)
  yield* Effect.andThen(awaitRow("SELECT 1 FROM pg_locks WHERE NOT granted"), run("COMMIT"))
  return yield* Fiber.join(fiber)
}, Effect.scoped)

test("a serialization conflict fails no read, append or takeover, and changes no setting of the SQL session", function* () {
  const sql = yield* connect({ ...serializable, maxConnections: 1 })
  const log = yield* open(sql, { patience: 0 })
  const writer = yield* lead(log, "one")
  const settings = sql.unsafe("SELECT name, setting, pg_backend_pid() FROM pg_settings")
  const before = yield* settings
  const read = log.confirm(writer.lead, start)
  for (const call of [read, read]) yield* duringUpdate(call)
  yield* duringUpdate(writer.append("a"))
  yield* duringUpdate(log.lead({ term: 2 as Term, leader: "other" }))
  expect(yield* everything(log)).toEqual(["1.1 noop a"])
  expect(yield* settings).toEqual(before)
  expect(warnings()).toEqual([])
})

test("an append whose transaction hangs before COMMIT does not block its own retry, and is stored once", function* () {
  const faults = new FaultySql.Faults()
  let commitCount = 0
  const testEnd = Promise.withResolvers<[]>()
  const hang = Effect.uninterruptible(Effect.promise(() => testEnd.promise))
  faults.through = (connection) => ({
    ...connection,
    execute: (statement, ...rest) =>
      Effect.suspend(() =>
        statement === "COMMIT" && commitCount++ === 0
          ? hang
          : connection.execute(statement, ...rest)
      )
  })
  const sql = yield* withFaults(yield* connect(serializable), faults)
  yield* Effect.addFinalizer(() => Effect.sync(() => testEnd.resolve([])))
  const writer = yield* lead(yield* open(sql, { answerWithin: "2 seconds" }), "one")
  yield* duringUpdate(writer.append("a"))
  expect(commitCount).toBeGreaterThan(0)
  expect(yield* everything(writer.log)).toEqual(["1.1 noop a"])
})

for (const [pool, connections, isReplaced] of [
  ["Sealog's pool", 1, true],
  ["the application's pool", 0, false]
] as const) {
  test(`a read-only connection of ${pool} is ${isReplaced ? "replaced" : "left alone"}`, function* () {
    yield* open(yield* connect())
    // The session runs under another role, which may not end it.
    yield* server.query(
      `CREATE ROLE ${tablePrefix}_group`,
      `GRANT ALL ON ALL TABLES IN SCHEMA public TO ${tablePrefix}_group`,
      `CREATE ROLE ${tablePrefix} LOGIN PASSWORD 'word' IN ROLE ${tablePrefix}_group`,
      `ALTER ROLE ${tablePrefix} SET role = ${tablePrefix}_group`,
      `ALTER ROLE ${tablePrefix} SET default_transaction_read_only = on`
    )
    const sql = yield* connect({ username: tablePrefix, password: Redacted.make("word") })
    const session = sql.unsafe("SELECT pg_backend_pid()")
    const before = yield* session
    const log = yield* open(sql, { connections, patience: 0 })
    yield* server.query(`ALTER ROLE ${tablePrefix} RESET default_transaction_read_only`)
    const write = Effect.isSuccess(log.lead({ term: 1 as Term, leader: "one" }))
    expect([yield* write, yield* write]).toEqual([false, isReplaced])
    expect(yield* session).toEqual(before)
  })
}
