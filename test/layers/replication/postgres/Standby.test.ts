/** What an old primary of PostgreSQL confirms after one of its standbys was promoted. */
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import * as SqlClient from "effect/sql/SqlClient"
import { answered } from "../../../../scripts/processes/Asking.ts"
import { hangMillis } from "../../../../scripts/processes/HangGuard.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import type { Term } from "../../../../src/domain/Ids.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { everything, type Log, lead, start } from "../../../contracts/SharedLogWriter.ts"
import * as FaultySql from "../../../support/FaultySql.ts"
import { standbyBugs } from "./PlantedBugs.ts"

const open = (log: string, sql: Layer.Layer<SqlClient.SqlClient>) =>
  SharedLogSql.layer({ log, answerWithin: hangMillis }).pipe(
    Layer.provide(sql),
    Layer.build,
    Effect.map((context) => Context.get(context, SharedLog))
  )

const layerOf = (client: SqlClient.SqlClient) => Layer.succeed(SqlClient.SqlClient, client)

const awaitRow = (sql: SqlClient.SqlClient, query: string) =>
  answered(Effect.map(sql.unsafe<Record<string, unknown>>(query), ([row]) => row))

/** Standby `a` is promoted, and `b` still follows the old primary. The client suppresses warnings. */
const startServers = Effect.gen(function* () {
  const { a, primary } = yield* Postgres.startThree("a")
  const client = yield* FaultySql.connect(primary.url, { client_min_messages: "error" })
  yield* a.run("pg_ctl", "promote", "-D", "a", "--wait")
  // Commits wait for a standby only after the checkpointer has read the setting.
  yield* client.unsafe("CHECKPOINT")
  return { primary, client, successor: yield* FaultySql.connect(a.url) }
})

const scope = Scope.makeUnsafe()
let servers: Effect.Success<typeof startServers>
beforeAll(async () => {
  if (Postgres.missing === undefined)
    servers = await Effect.runPromise(Scope.provide(startServers, scope))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

/** Returns when the sender of `b` uses the setting. */
const setStandbys = Effect.fnUntraced(function* (names: string, stateOfB: string) {
  const setting = `ALTER SYSTEM SET synchronous_standby_names = '${names}'`
  yield* servers.primary.query(setting, "SELECT pg_reload_conf()")
  const sender = "SELECT 1 FROM pg_stat_replication WHERE application_name = 'b'"
  yield* awaitRow(servers.client, `${sender} AND sync_state = '${stateOfB}'`)
})

const live = (name: string, body: (log: string) => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, (context) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing)
    return Effect.provideService(body(name), References.MinimumLogLevel, "None")
  })

/** A leader whose next commit finds no standby. */
const cutOffLeader = Effect.fnUntraced(function* (log: string, sql = layerOf(servers.client)) {
  yield* setStandbys("b", "sync")
  const writer = yield* lead(yield* open(log, sql), "one")
  yield* setStandbys("a", "async")
  return writer
})

/** Cancels `count` waits of the call. If it then waits once more, a standby lets it finish. */
const cancelling = Effect.fnUntraced(function* (
  count: number,
  call: Effect.Effect<unknown, unknown>
) {
  const fiber = yield* Effect.forkChild(call)
  const operator = Effect.gen(function* () {
    let previous = ""
    for (let cancelCount = 0; ; cancelCount++) {
      const { pid, xid } = yield* awaitRow(
        servers.client,
        `SELECT pid, backend_xid::text AS xid FROM pg_stat_activity
          WHERE wait_event = 'SyncRep' AND backend_type = 'client backend' AND backend_xid::text <> '${previous}'`
      )
      if (cancelCount === count) return "waited"
      previous = String(xid)
      yield* servers.client.unsafe(`SELECT pg_cancel_backend(${pid})`)
    }
  })
  const outcome = yield* Effect.raceFirst(operator, Effect.as(Fiber.join(fiber), "answered early"))
  yield* setStandbys("b", "sync")
  // A standby releases the waiting commits with its next reply.
  yield* servers.client.unsafe("SELECT pg_logical_emit_message(true, 'test', '')::text")
  yield* Fiber.join(fiber)
  return outcome
})

const withChange = (text: string, instead: string) => {
  const faults = new FaultySql.Faults()
  faults.change = (statement) => statement.replace(text, instead)
  return faults
}

describe("if a commit's wait for the synchronous PostgreSQL standby is cancelled, SharedLog", () => {
  live(
    "does not acknowledge an append until a standby has it, even after three cancellations",
    (log) =>
      Effect.gen(function* () {
        const writer = yield* cutOffLeader(log)
        assert.strictEqual(yield* cancelling(3, writer.append("a")), "waited")
        assert.deepStrictEqual(yield* everything(writer.log), ["1.1 noop a"])
      })
  )

  const own = { term: 1 as Term, leader: "one" }
  const calls: Record<string, (log: Log) => Effect.Effect<unknown, unknown>> = {
    "a read": (log) => log.confirm(own, start),
    "a takeover by a new leader": (log) => log.lead({ term: 2 as Term, leader: "other" }),
    "the start of a log's move to the database": (log) => log.begin(own, start)
  }
  for (const [name, call] of Object.entries(calls)) {
    live(`waits for a standby again before it confirms this operation: ${name}`, (log) =>
      Effect.gen(function* () {
        const writer = yield* cutOffLeader(log)
        assert.strictEqual(yield* cancelling(2, call(writer.log)), "waited")
      })
    )
  }

  for (const { instead, rule, text } of standbyBugs) {
    live(`wrongly confirms a read if a planted bug breaks the rule: ${rule}`, (log) =>
      Effect.gen(function* () {
        const writer = yield* cutOffLeader(
          log,
          FaultySql.layer(servers.client, withChange(text, instead))
        )
        assert.strictEqual(yield* cancelling(1, writer.log.confirm(own, start)), "answered early")
      })
    )
  }

  live(
    "waits for a standby in a second commit if the SQL client does not pass on PostgreSQL's warning of the cancellation",
    (log) =>
      Effect.gen(function* () {
        const faults = withChange("RAISE INFO 'sealog'", "NULL")
        const { change } = faults
        const mute = (statement: string) => change(statement).replace("'warning'", "'error'")
        faults.change = mute
        const client = yield* FaultySql.connect(servers.primary.url, {
          client_min_messages: "error"
        })
        const writer = yield* cutOffLeader(log, FaultySql.layer(client, faults))
        assert.strictEqual(yield* cancelling(1, writer.append("a")), "waited")
        // A planted bug: the second statement commits nothing.
        faults.change = (statement) => mute(statement).replace("FOR NO KEY UPDATE", "")
        yield* setStandbys("a", "async")
        assert.strictEqual(yield* cancelling(1, writer.append("b")), "answered early")
      })
  )
})

describe("a replaced PostgreSQL primary that still has one of its two standbys", () => {
  for (const [names, state] of [
    ["FIRST 1 (a, b)", "sync"],
    ["ANY 1 (a, b)", "quorum"],
    ["*", "sync"]
  ] as const) {
    live(
      `acknowledges a write that the new primary lacks if its standby setting is ${names}, as the manual warns`,
      (log) =>
        Effect.gen(function* () {
          yield* setStandbys(names, state)
          const stale = yield* lead(yield* open(log, layerOf(servers.client)), "one")
          const current = yield* lead(yield* open(log, layerOf(servers.successor)), "other", 2)
          yield* stale.append("lost")
          yield* stale.log.confirm(stale.lead, stale.last)
          assert.deepStrictEqual(yield* everything(current.log), [])
        })
    )
  }

  live("does not acknowledge a write if the setting FIRST 2 (a, b) requires both standbys", (log) =>
    Effect.gen(function* () {
      const writer = yield* cutOffLeader(log)
      yield* setStandbys("FIRST 2 (a, b)", "sync")
      assert.strictEqual(yield* cancelling(1, writer.append("a")), "waited")
    })
  )
})
