/**
 * `npm run -s bench -- shared [--json]`: compares puts into logs stored in PostgreSQL with plain inserts of
 * the same size into the same database, in alternating rounds.
 *
 * It measures one log in one process, and then one, two and three processes that each have a third of a
 * thousand logs. All logs are cut over. Every process has the same number of callers and connections.
 * It also measures what it costs to open an old log, whose only key was saved many times.
 * With `--service`, it measures `sealog serve --database` instead.
 */
import { join } from "node:path"
import * as PgClient from "@effect/sql-pg/PgClient"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Redacted from "effect/Redacted"
import * as SqlClient from "effect/sql/SqlClient"
import * as Postgres from "../scripts/processes/Postgres.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { summaryOf } from "../test/support/Summary.ts"
import * as AskedProcess from "./AskedProcess.ts"
import type { Stretch } from "./cluster/Callers.ts"
import { failOnErrors } from "./cluster/Scenario.ts"
import * as Turns from "./cluster/Turns.ts"
import * as Service from "./shared/Service.ts"

const flags = {
  rounds: Flag.Int("rounds").pipe(
    Flag.withDefault(5),
    Flag.withDescription("Number of rounds for each kind of log")
  ),
  seconds: Flag.Finite("seconds").pipe(
    Flag.withDefault(3),
    Flag.withDescription("Length of a round")
  ),
  callers: Flag.Int("callers").pipe(
    Flag.withDefault(64),
    Flag.withDescription("Number of callers in each process")
  ),
  logs: Flag.Int("logs").pipe(
    Flag.withDefault(1_000),
    Flag.withDescription("Total number of logs in all processes")
  ),
  saves: Flag.Int("saves").pipe(
    Flag.withDefault(1_000),
    Flag.withDescription("Number of saves into the old log")
  ),
  service: Flag.Boolean("service").pipe(
    Flag.withDefault(false),
    Flag.withDescription("Instead, compare `serve --database` with one node on disk")
  ),
  keys: Flag.Int("keys").pipe(
    Flag.withDefault(100_000),
    Flag.withDescription("With --service: number of keys for the start and for the memory")
  ),
  mebibytes: Flag.Int("mebibytes").pipe(
    Flag.withDefault(600),
    Flag.withDescription("With --service: size of the large store, in values of 128 KiB")
  ),
  json: Flag.Boolean("json").pipe(
    Flag.withDefault(false),
    Flag.withDescription("Print the result as one line of JSON")
  )
}

const writers = 3

/** A load command returns the measurements, and `memory` and `old` return `heapBytes`. */
type Answer = Stretch & { readonly cpuMillis: number; readonly heapBytes: number }

const command = Command.make(
  "bench shared",
  flags,
  Effect.fnUntraced(function* (options) {
    const { callers, json, logs, rounds, saves, seconds, service } = options
    const url = yield* Postgres.start({ hasStandby: false })
    if (service) return yield* Service.run({ ...options, url })
    const table = Effect.flatMap(
      SqlClient.SqlClient,
      (sql) => sql`CREATE TABLE plain (id bigserial PRIMARY KEY, name text, body bytea)`
    )
    yield* Effect.provide(table, PgClient.layer({ url: Redacted.make(url) }))
    const processes = yield* Effect.forEach(Array.from({ length: writers }), (_, at) =>
      AskedProcess.start<Answer>(join(import.meta.dirname, "shared/writer.ts"), url, `w${at}`)
    )
    /** Sends a command to the first `count` processes at once, and combines their measurements. */
    const together = (count: number, ...line: ReadonlyArray<number | string>) =>
      Effect.map(
        Effect.forEach(processes.slice(0, count), ({ ask }) => ask(...line), {
          concurrency: "unbounded"
        }),
        (all) => ({
          perSecond: all.reduce((sum, { perSecond }) => sum + perSecond, 0),
          p50Millis: summaryOf(all.map(({ p50Millis }) => p50Millis)).median,
          cpuMillis: summaryOf(all.map(({ cpuMillis }) => cpuMillis)).median,
          errors: all.reduce((sum, { errors }) => sum + errors, 0)
        })
      )
    const logsPerWriter = Math.ceil(logs / writers)
    const memory = Effect.map(
      Effect.forEach(processes, ({ ask }) => ask("memory")),
      (all) => all.reduce((sum, { heapBytes }) => sum + heapBytes, 0)
    )
    const oldLog = yield* processes[0]!.ask("old", saves)
    yield* together(writers, "logs", 1, callers, seconds)
    const before = yield* memory
    // Open the logs, and warm up the JIT.
    yield* together(writers, "logs", logsPerWriter, callers, seconds)
    const kibibytes = ((yield* memory) - before) / (writers * (logsPerWriter - 1)) / 1_024
    yield* together(writers, "plain", callers, seconds)
    const turns = [1, 2, 3].flatMap((count) => [
      { name: `${count} × plain`, round: together(count, "plain", callers, seconds) },
      {
        name: `${count} × ${logsPerWriter} logs`,
        round: together(count, "logs", logsPerWriter, callers, seconds)
      }
    ])
    const singleLog = { name: "1 × 1 log", round: together(1, "logs", 1, callers, seconds) }
    const results = (yield* Turns.take([singleLog, ...turns], rounds)).map(({ name, rounds }) => ({
      name,
      perSecond: summaryOf(rounds.map(({ perSecond }) => perSecond)).median,
      p50Millis: summaryOf(rounds.map(({ p50Millis }) => p50Millis)).median,
      cpuMillis: summaryOf(rounds.map(({ cpuMillis }) => cpuMillis)).median,
      errors: rounds.reduce((sum, { errors }) => sum + errors, 0)
    }))
    yield* failOnErrors(results)
    if (json)
      return console.log(JSON.stringify({ found: results, openLogKibibytes: kibibytes, oldLog }))
    console.log(`an open log: ${kibibytes.toFixed(0)} KiB of heap`)
    console.log(
      `an old log, after ${saves} saves of 100 KiB: ${(oldLog.heapBytes / 2 ** 20).toFixed(1)} MiB, CPU ${oldLog.cpuMillis.toFixed(0)} ms to open`
    )
    for (const { cpuMillis, name, p50Millis, perSecond } of results) {
      const cpu = `CPU ${cpuMillis.toFixed(2)} ms a call`
      console.log(`${name}: ${perSecond.toFixed(0)}/s, p50 ${p50Millis.toFixed(1)} ms, ${cpu}`)
    }
  }, Effect.scoped)
)

ScriptCommand.runMain(command)
