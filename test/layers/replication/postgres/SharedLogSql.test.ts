/** Runs the `SharedLog` contract against a real PostgreSQL, plus cases that only a database can produce. */
import { readFileSync } from "node:fs"
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as SqlClient from "effect/sql/SqlClient"
import type { TestContext } from "vitest"
import { answered } from "../../../../scripts/processes/Asking.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import type { Term } from "../../../../src/domain/Ids.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"
import * as Statements from "../../../../src/layers/replication/postgres/Statements.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { cases, describeSharedLog } from "../../../contracts/SharedLog.ts"
import { life } from "../../../contracts/SharedLogNeighbours.ts"
import { at, begin, everything } from "../../../contracts/SharedLogWriter.ts"
import * as FaultySql from "../../../support/FaultySql.ts"
import * as SqlDatabase from "../../../support/SqlDatabase.ts"
import { statementBugs } from "./PlantedBugs.ts"

const scope = Scope.makeUnsafe()
let client: SqlClient.SqlClient
const address = Deferred.makeUnsafe<string>()

beforeAll(async () => {
  if (Postgres.missing !== undefined) return
  const started = Postgres.start({ hasStandby: false }).pipe(
    Effect.tap((url) => Deferred.succeed(address, url)),
    Effect.flatMap((url) => FaultySql.connect(url))
  )
  client = await Effect.runPromise(Scope.provide(started, scope))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

let databases = 0
const newPrefix = () => `test${databases++}`
const make = Effect.sync(() => SqlDatabase.make(client, newPrefix()))

describeSharedLog("on PostgreSQL", make, Postgres.missing)

/** Defines a test with its own set of tables. */
const live = (
  title: string,
  body: (prefix: string) => Effect.Effect<void, unknown, Scope.Scope>
): void =>
  it.live(title, (context: TestContext) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing ?? "there is one")
    return Effect.scoped(Effect.suspend(() => body(newPrefix())))
  })

const values = (query: string) =>
  Effect.map(client.unsafe<Record<string, unknown>>(query), (rows) =>
    rows.map((row) => String(Object.values(row)[0]))
  )

/** Locks the log's row until every effect in `meanwhile` is waiting for it, then returns their exits. */
const whileHeld = <A, E>(
  prefix: string,
  meanwhile: ReadonlyArray<Effect.Effect<A, E>>
): Effect.Effect<ReadonlyArray<Exit.Exit<A, E>>, unknown> =>
  client
    .withTransaction(
      Effect.gen(function* () {
        yield* client.unsafe(`SELECT 1 FROM ${prefix}_log FOR UPDATE`)
        const fibers: Array<Fiber.Fiber<A, E>> = []
        for (const each of meanwhile) {
          fibers.push(yield* Effect.forkDetach(each))
          const waiting = values("SELECT count(*) FROM pg_locks WHERE NOT granted")
          yield* answered(
            Effect.map(waiting, ([count]) => (Number(count) >= fibers.length ? true : undefined))
          )
        }
        return fibers
      })
    )
    .pipe(Effect.flatMap((fibers) => Effect.forEach(fibers, (fiber) => Fiber.await(fiber))))

describe("SharedLog on PostgreSQL", () => {
  live(
    "refuses an append with SharedLogFenced if another process takes over the log while the append waits for the row lock",
    (prefix) =>
      Effect.gen(function* () {
        const database = SqlDatabase.make(client, prefix)
        const one = yield* begin(database, "one")
        yield* one.append("a")
        const other = yield* database.open("log")
        const lead = { term: (one.lead.term + 1) as Term, leader: "other" }
        const [led, appended] = yield* whileHeld<unknown, unknown>(prefix, [
          other.lead(lead),
          one.send(one.next({ texts: ["b"], records: { b: "b" } }))
        ])
        assert.isTrue(Exit.isSuccess(led!))
        assert.containsSubset(yield* Effect.flip(appended!), {
          _tag: "SharedLogFenced",
          leader: "other"
        })
        assert.deepStrictEqual(yield* everything(other), ["1.1 noop a"])
        assert.strictEqual((yield* other.records).size, 0)
      })
  )

  live(
    "includes a concurrent append in the last position that a new leader receives, if the append got the row lock first",
    (prefix) =>
      Effect.gen(function* () {
        const database = SqlDatabase.make(client, prefix)
        const one = yield* begin(database, "one")
        const other = yield* database.open("log")
        const lead = { term: (one.lead.term + 1) as Term, leader: "other" }
        const [appended, led] = yield* whileHeld<unknown, unknown>(prefix, [
          one.send(one.next({ texts: ["a"] })),
          other.lead(lead)
        ])
        assert.isTrue(Exit.isSuccess(appended!))
        assert.containsSubset(yield* led!, { lead, last: at(1, 1) })
      })
  )

  live("creates its tables without a conflict if twenty processes open logs at once", (prefix) =>
    Effect.gen(function* () {
      const database = SqlDatabase.make(client, prefix)
      const names = Array.from({ length: 20 }, (_, nth) => `log ${nth}`)
      yield* Effect.forEach(
        names,
        (name) => Effect.flatMap(begin(database, "one", name), (writer) => writer.append(name)),
        { concurrency: "unbounded" }
      )
      assert.deepStrictEqual(yield* values(`SELECT count(*) FROM ${prefix}_entry`), ["20"])
      const storage = `SELECT attstorage FROM pg_attribute WHERE attname = 'body' AND attrelid IN
        ('${prefix}_entry'::regclass, '${prefix}_piece'::regclass)`
      assert.deepStrictEqual(yield* values(storage), ["e", "e"])
    })
  )

  live(
    "passes the contract tests with competing writers if the default isolation level is serializable",
    (prefix) =>
      Effect.gen(function* () {
        const url = yield* Deferred.await(address)
        const strict = yield* FaultySql.connect(url, {
          default_transaction_isolation: "serializable"
        })
        const [isolation] = yield* strict.unsafe("SHOW transaction_isolation")
        assert.deepStrictEqual(isolation, { transaction_isolation: "serializable" })
        const contended = [
          "lets exactly one of twenty competing processes lead",
          "loses no acknowledged entry while twenty writers fence each other",
          "ignores a repeated append that arrives after later appends"
        ]
        for (const [nth, told] of contended.entries()) {
          yield* Effect.scoped(cases[told]!(SqlDatabase.make(strict, `${prefix}_${nth}`)))
        }
      })
  )

  const opened = (tablePrefix: string) =>
    SharedLogSql.layer({ log: "log", tablePrefix, patience: "100 millis" }).pipe(
      Layer.provide(Layer.succeed(SqlClient.SqlClient, client))
    )

  live("refuses to open tables that have the format of a later release", (prefix) =>
    Effect.gen(function* () {
      yield* Layer.build(opened(prefix))
      yield* client.unsafe(`UPDATE ${prefix}_format SET format = 2`)
      const refused = yield* Effect.flip(Layer.build(opened(prefix)))
      const expected = { _tag: "SharedLogFormatUnknown", prefix, format: 2, known: 1 }
      assert.containsSubset(refused, expected)
    })
  )

  live("turns off the vacuum's throttle for new tables, and alters no existing table", (prefix) =>
    Effect.gen(function* () {
      const unthrottled = values(`SELECT own.relname FROM pg_class AS own
        JOIN pg_class AS toast ON toast.oid = own.reltoastrelid
        WHERE starts_with(own.relname, '${prefix}_')
          AND 'autovacuum_vacuum_cost_delay=0' = ANY(own.reloptions)
          AND 'autovacuum_vacuum_cost_delay=0' = ANY(toast.reloptions) ORDER BY 1`)
      const tables = [`${prefix}_entry`, `${prefix}_piece`]
      yield* Layer.build(opened(prefix))
      assert.deepStrictEqual(yield* unthrottled, tables)
      for (const table of tables) {
        yield* client.unsafe(`ALTER TABLE ${table}
          RESET (autovacuum_vacuum_cost_delay, toast.autovacuum_vacuum_cost_delay)`)
      }
      yield* Layer.build(opened(prefix))
      assert.deepStrictEqual(yield* unthrottled, [])
      const page = readFileSync(new URL("../../../../CHANGELOG.md", import.meta.url), "utf8")
      for (const statement of page.match(/^ALTER TABLE [^;]+/gm) ?? []) {
        yield* client.unsafe(statement.replace("sealog_", `${prefix}_`))
      }
      assert.deepStrictEqual(yield* unthrottled, tables, "after the steps of the changelog")
    })
  )

  live("needs no right to create tables if they already exist", (prefix) =>
    Effect.gen(function* () {
      yield* Layer.build(opened(prefix))
      const tables = ["log", "entry", "record", "piece", "format"].map(
        (name) => `${prefix}_${name}`
      )
      yield* client.unsafe(`CREATE ROLE ${prefix} LOGIN`)
      yield* client.unsafe(`GRANT SELECT, INSERT, UPDATE, DELETE ON ${tables} TO ${prefix}`)
      const url = (yield* Deferred.await(address)).replace("postgres@", `${prefix}@`)
      const limited = yield* FaultySql.connect(url)
      const refused = yield* Effect.flip(limited.unsafe(`CREATE TABLE ${prefix}_more (id int8)`))
      assert.strictEqual(refused.reason._tag, "AuthorizationError")
      const writer = yield* begin(SqlDatabase.make(limited, prefix), "one")
      yield* writer.append("a")
      assert.deepStrictEqual(yield* everything(writer.log), ["1.1 noop a"])
    })
  )

  live("commits its write even inside an application's transaction that rolls back", (prefix) =>
    Effect.gen(function* () {
      const database = SqlDatabase.make(client, prefix)
      const { log } = yield* begin(database, "one")
      const shared = yield* SharedLog
      const lead = { term: 9 as Term, leader: "within" }
      const within = Effect.andThen(shared.lead(lead), Effect.fail("rolled back" as const))
      assert.strictEqual(yield* Effect.flip(client.withTransaction(within)), "rolled back")
      assert.deepStrictEqual((yield* log.head).lead, lead)
    }).pipe(Effect.provide(opened(prefix)))
  )

  live("waits for no lock on the rows of another log", (prefix) =>
    Effect.gen(function* () {
      const database = SqlDatabase.make(client, prefix)
      const other = yield* begin(database, "one", "a")
      for (const step of life.slice(0, 6)) yield* step(other)
      const own = yield* begin(database, "one", "b")
      const run = Effect.forEach(life, (step) => step(own))
      const locks = [
        "log WHERE name",
        "entry WHERE log",
        "record WHERE log",
        "piece WHERE log"
      ].map((rows) => client.unsafe(`SELECT 1 FROM ${prefix}_${rows} = 'a' FOR UPDATE`))
      yield* client.withTransaction(Effect.andThen(Effect.all(locks), run))
    })
  )

  live("removes all its old pieces, if other logs have more than one batch of them", (prefix) =>
    Effect.gen(function* () {
      const database = SqlDatabase.make(client, prefix)
      const writers = yield* Effect.forEach([..."abc"], (name) => begin(database, "one", name))
      const count = Statements.piecesAtOnce + 1
      yield* client.unsafe(`INSERT INTO ${prefix}_piece SELECT name, 'old', number, ''
        FROM ${prefix}_log, generate_series(1, ${count}) AS number ORDER BY name`)
      yield* writers[1]!.log.leftoverPieces!.remove(writers[1]!.lead)
      const counts = yield* Effect.forEach(writers, ({ log }) => log.leftoverPieces!.count)
      assert.deepStrictEqual(counts, [count, 0, count])
    })
  )

  live("fetches only the heads of the logs that wait for them", (prefix) =>
    Effect.gen(function* () {
      for (const name of "abc") yield* begin(SqlDatabase.make(client, prefix), "one", name)
      const rows = yield* client.unsafe(Statements.make(prefix).heads, [["a", "c"]])
      assert.sameMembers(
        rows.map(({ name }) => name),
        ["a", "c"]
      )
    })
  )

  live("deletes the row of every trimmed entry", (prefix) =>
    Effect.gen(function* () {
      const one = yield* begin(SqlDatabase.make(client, prefix), "one")
      yield* one.append("a", "b", "c")
      yield* one.log.saveSnapshot(one.lead, { at: at(1, 2), bytes: Stream.empty })
      yield* one.log.trim(one.lead, at(1, 2).index)
      assert.deepStrictEqual(yield* values(`SELECT "index" FROM ${prefix}_entry`), ["3"])
    })
  )

  live("deletes the chunks left by failed snapshot saves once a later save succeeds", (prefix) =>
    Effect.gen(function* () {
      const database = SqlDatabase.make(client, prefix)
      const one = yield* begin(database, "one")
      yield* one.append("a", "b")
      const pieces = (count: number) =>
        Stream.fromIterable(Array.from({ length: count }, () => Buffer.alloc(1 << 18)))
      const broken = Stream.concat(pieces(70), Stream.fail("broken"))
      yield* Effect.flip(one.log.saveSnapshot(one.lead, { at: at(1, 1), bytes: broken }))
      yield* one.log.saveSnapshot(one.lead, { at: at(1, 1), bytes: pieces(3) })
      const pieceCount = values(`SELECT count(*) FROM ${prefix}_piece`)
      assert.deepStrictEqual(yield* pieceCount, ["3"])
      const back = yield* database.moment
      const losing = Stream.concat(pieces(1), Stream.unwrap(Effect.as(back, pieces(1))))
      const saving = one.log.saveSnapshot(one.lead, { at: at(1, 2), bytes: losing })
      assert.containsSubset(yield* Effect.flip(saving), { _tag: "SharedLogRolledBack" })
      yield* one.log.saveSnapshot(one.lead, { at: at(1, 2), bytes: pieces(2) })
      assert.deepStrictEqual(yield* pieceCount, ["2"])
    })
  )
})

describe("the contract tests of SharedLog catch a bug planted in an SQL statement that breaks this rule:", () => {
  for (const { instead, noticedBy, rule, text } of statementBugs) {
    live(rule, (prefix) =>
      Effect.gen(function* () {
        let planted = 0
        const database = SqlDatabase.make(client, prefix, (statement) => {
          const changed = statement.replace(text, () => instead)
          if (changed !== statement) planted += 1
          return changed
        })
        const exit = yield* Effect.exit(Effect.scoped(cases[noticedBy]!(database)))
        assert.isAbove(planted, 0, "the statement is asked")
        assert.isTrue(Exit.isFailure(exit), `"${noticedBy}" passes without it`)
        assert.notInclude(JSON.stringify(exit), "syntax", "the changed statement is one")
      })
    )
  }
})
