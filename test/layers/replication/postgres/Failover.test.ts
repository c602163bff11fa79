/**
 * PostgreSQL is killed while processes write and read a `SharedLog`, and its standby takes over. Covers a
 * standby that has every commit and a standby that lacks the last commits.
 */
import { connect as connectTo } from "node:net"
import * as PgClient from "@effect/sql-pg/PgClient"
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Reactivity from "effect/reactivity/Reactivity"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as SqlClient from "effect/sql/SqlClient"
import type { TestContext } from "vitest"
import { answered as asked } from "../../../../scripts/processes/Asking.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import {
  answered,
  at,
  type Log,
  lead,
  start,
  type Writer
} from "../../../contracts/SharedLogWriter.ts"
import * as FaultySql from "../../../support/FaultySql.ts"

type Pair = Effect.Success<ReturnType<typeof Postgres.startPair>>

/** A client that connects to whichever server is at `port()` at the time. */
const clientOf = (port: () => number) =>
  PgClient.layer({
    url: Redacted.make("postgres://postgres@127.0.0.1/postgres"),
    stream: () => connectTo(port(), "127.0.0.1"),
    connectTimeout: "1 second"
  })

const open = (log: string, client: Layer.Layer<SqlClient.SqlClient, unknown>) =>
  SharedLogSql.layer({ log, patience: "1 second", lookAgain: { min: 5, max: 50 } }).pipe(
    Layer.provide(client),
    Layer.build,
    Effect.map((context) => Context.get(context, SharedLog))
  )

/** Opens the log with short time-outs, so that a response soon counts as lost. */
const impatient = (sql: Layer.Layer<SqlClient.SqlClient>) =>
  SharedLogSql.layer({ log: "log", answerWithin: 300, patience: 500 }).pipe(
    Layer.provide(sql),
    Layer.build,
    Effect.map((context) => Context.get(context, SharedLog)),
    Effect.eventually
  )

/** Returns the texts of all entries, and asserts that their indexes have no gap. */
const textsOf = (log: Log) =>
  Effect.map(answered(log.read({ after: start, bytesMax: 1 << 24 })), ({ entries, head }) => {
    const indexes = entries.map(({ index }) => Number(index))
    assert.deepStrictEqual(
      indexes,
      entries.map((_, nth) => nth + 1)
    )
    assert.strictEqual(Number(head.last.index), entries.length)
    return entries.map(({ data }) => Buffer.from(data).toString())
  })

const names = Array.from({ length: 6 }, (_, nth) => `log ${nth}`)

const live = (readerResult: string, body: Effect.Effect<void, unknown, Scope.Scope>): void =>
  it.live(readerResult, (context: TestContext) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing ?? "there is one")
    return Effect.scoped(body)
  })

/** A planted bug: the statement that confirms an append reads the row without locking it. */
const withoutLock = (statement: string): string => statement.replace("FOR NO KEY UPDATE", "")

/** Appends entries one at a time, and waits as long as each response takes. */
const write = (writer: Writer, count: number, acknowledged: Array<string>) =>
  Effect.gen(function* () {
    for (let written = 0; written < count; written++) {
      const text = `${acknowledged.length}`
      yield* Effect.eventually(writer.append(text))
      acknowledged.push(text)
    }
  })

describe("SharedLog on a PostgreSQL that fails over", () => {
  live(
    "stores each acknowledged entry exactly once if the promoted standby was synchronous",
    Effect.gen(function* () {
      const { primary, promote, standby } = yield* Postgres.startPair("synchronous")
      let { port } = primary
      const client = yield* Effect.map(Layer.build(clientOf(() => port)), Layer.succeedContext)
      const underWay = yield* Deferred.make<void>()
      const isOver = yield* Deferred.make<void>()
      const writing = yield* Effect.forEach(names, (name) =>
        Effect.gen(function* () {
          const log = yield* open(name, client)
          const writer = yield* lead(log, "one")
          const acknowledged: Array<string> = []
          yield* write(writer, 20, acknowledged)
          const fiber = yield* Effect.forkChild(
            Effect.gen(function* () {
              while (!(yield* Deferred.isDone(isOver))) {
                yield* write(writer, 1, acknowledged)
                if (acknowledged.length === 50) yield* Deferred.succeed(underWay, undefined)
              }
              // Write a few more entries, all of which go to the new server.
              yield* write(writer, 20, acknowledged)
            })
          )
          return { acknowledged, fiber, log }
        })
      )
      yield* Deferred.await(underWay)
      yield* primary.kill
      yield* promote
      port = standby.port
      yield* Deferred.succeed(isOver, undefined)
      for (const { acknowledged, fiber, log } of writing) {
        yield* Fiber.join(fiber)
        assert.deepStrictEqual(yield* textsOf(log), acknowledged)
      }
    })
  )

  live(
    "fails an append while the server is frozen, and continues when it resumes",
    Effect.gen(function* () {
      const { primary } = yield* Postgres.startPair("asynchronous")
      const client = yield* Effect.map(
        Layer.build(clientOf(() => primary.port)),
        Layer.succeedContext
      )
      const log = yield* open("log", client)
      const hasty = yield* impatient(client)
      const writer = yield* lead(log, "one")
      yield* writer.append("a")
      const goOn = yield* primary.pause
      const next = writer.next({ texts: ["b"] })
      const refused = yield* Effect.flip(hasty.append(next))
      assert.containsSubset(refused, { _tag: "SharedLogUnavailable", operation: "append" })
      yield* goOn
      yield* Effect.eventually(writer.send(next))
      yield* Effect.eventually(writer.append("c"))
      assert.deepStrictEqual(yield* textsOf(log), ["a", "b", "c"])
    })
  )

  /** Stops replication to the standby. */
  const cutOff = ({ primary, standby }: Pair) =>
    Effect.gen(function* () {
      yield* standby.query("ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
      const sql = yield* PgClient.make({ url: Redacted.make(primary.url) })
      const senders = sql.unsafe<{ count: bigint }>("SELECT count(*) FROM pg_stat_replication")
      yield* asked(Effect.map(senders, ([row]) => (Number(row!.count) === 0 ? true : undefined)))
    })

  live(
    "fails with SharedLogRolledBack for every writer and reader that has seen an entry which the new primary lacks",
    Effect.gen(function* () {
      const pair = yield* Postgres.startPair("asynchronous")
      const { primary, promote, standby } = pair
      let { port } = primary
      const client = yield* Effect.map(Layer.build(clientOf(() => port)), Layer.succeedContext)
      const processes = yield* Effect.forEach(names, (name) =>
        Effect.gen(function* () {
          const log = yield* open(name, client)
          const writer = yield* lead(log, "one")
          const acknowledged: Array<string> = []
          yield* write(writer, 10, acknowledged)
          return { acknowledged, log, writer }
        })
      )
      // Wait until the standby has all of this before cutting it off.
      const sql = yield* PgClient.make({ url: Redacted.make(primary.url) })
      const isBehind = sql.unsafe<{ behind: boolean }>(
        "SELECT replay_lsn < pg_current_wal_lsn() AS behind FROM pg_stat_replication"
      )
      yield* asked(Effect.map(isBehind, ([row]) => (row?.behind === false ? true : undefined)))
      yield* cutOff(pair)
      for (const { acknowledged, writer } of processes) yield* write(writer, 5, acknowledged)
      const readers = yield* Effect.forEach(processes, ({ log }) =>
        Effect.forkChild(Effect.flip(Stream.runDrain(log.follow(at(1, 12)))))
      )
      yield* primary.kill
      yield* promote
      port = standby.port

      const seen = at(1, 15)
      for (const [nth, { acknowledged, log, writer }] of processes.entries()) {
        // For half of the logs, a new process with no history has become the leader by now.
        const other = nth % 2 === 0 ? undefined : yield* lead(log, "other")
        if (other !== undefined) yield* other.append("another 10")
        const refused = yield* Effect.flip(answered(writer.append("more")))
        assert.containsSubset(refused, { _tag: "SharedLogRolledBack", seen })
        const readerResult = yield* Fiber.join(readers[nth]!)
        assert.containsSubset(readerResult, { _tag: "SharedLogRolledBack" })
        const survivors = acknowledged.slice(0, 10)
        assert.deepStrictEqual(
          yield* textsOf(log),
          other === undefined ? survivors : [...survivors, "another 10"]
        )
      }
    }).pipe(Effect.provide(Reactivity.layer))
  )

  live(
    "does not acknowledge a retried append while the standby lacks it",
    Effect.gen(function* () {
      const { primary, standby } = yield* Postgres.startPair("synchronous")
      const client = yield* Effect.map(
        Layer.build(clientOf(() => primary.port)),
        Layer.succeedContext
      )
      const log = yield* open("log", client)
      const writer = yield* lead(log, "one")
      yield* writer.append("a")
      yield* standby.kill
      const next = writer.next({ texts: ["b"] })
      const other = yield* impatient(client)
      // When cancelled, the server stops waiting and keeps the entry, but no standby has it.
      for (let repeat = 0; repeat < 2; repeat++) {
        assert.containsSubset(yield* Effect.flip(other.append(next)), {
          _tag: "SharedLogUnavailable"
        })
      }
      assert.deepStrictEqual(yield* textsOf(log), ["a", "b"])
      // An implementation that only checks whether the entry exists treats it as committed.
      const faults = new FaultySql.Faults()
      faults.change = withoutLock
      const sql = Context.get(yield* Layer.build(client), SqlClient.SqlClient)
      const looks = yield* impatient(FaultySql.layer(sql, faults))
      yield* Effect.eventually(looks.append(next))

      yield* primary.query(
        "ALTER SYSTEM RESET synchronous_standby_names",
        "SELECT pg_reload_conf()"
      )
      yield* answered(writer.send(next))
      assert.deepStrictEqual(yield* textsOf(log), ["a", "b"])
    })
  )
})
