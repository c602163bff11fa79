/** SPEC §25: the flags of `serve --database` reach the takeover and the compaction. */
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import { connect } from "../../../../src/client.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { it } from "../../../support/DatabaseService.ts"
import * as FaultySql from "../../../support/FaultySql.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import * as SmallLogDefaults from "../../../support/SmallLogDefaults.ts"

it("`--require-intact-log` creates no log, even in a database that has the tables", function* () {
  const { primary } = yield* Postgres.startAlone
  const firstWords = (...flags: ReadonlyArray<string>) =>
    CommandInProcess.start([
      "serve",
      "--database",
      primary.url,
      "--listen",
      "127.0.0.1:0",
      ...flags
    ]).pipe(
      Effect.flatMap(({ lines }) => lines(1)),
      Effect.match({ onSuccess: String, onFailure: ({ reason }) => reason }),
      Effect.scoped
    )
  expect(yield* firstWords()).toContain('"ready":true')
  expect(yield* firstWords("--database-log", "typo", "--require-intact-log")).toContain(
    "SharedLogMissing"
  )
})

it("the limit in entries grows with the snapshot, unless `--compaction-entries` sets it, even to the default", function* () {
  yield* SmallLogDefaults.use
  const { primary } = yield* Postgres.startAlone
  const sql = yield* FaultySql.connect(primary.url)
  const entriesBetweenSnapshots = Effect.fnUntraced(function* (log: string, ...flags) {
    const line = ["serve", "--database", primary.url, "--database-log", log, ...flags]
    const { end, interrupt, lines } = yield* CommandInProcess.start(
      [...line, "--listen", "127.0.0.1:0"],
      {
        environment: { SEALOG_COMPACTION_TAIL_ENTRIES: "0" }
      }
    )
    const endpoints = [JSON.parse((yield* lines(1))[0]).listen]
    const client = yield* Effect.acquireRelease(
      Effect.promise(() => connect({ endpoints })),
      (client) => Effect.promise(() => client.close())
    )
    const put = (key, bytes) => Effect.promise(() => client.put(key, new Uint8Array(bytes)))
    const head = Effect.map(sql`SELECT * FROM sealog_log WHERE name = ${log}`, ([row]) => row)
    for (const key of "ab") yield* put(key, 600 * 1024)
    yield* Process.succeed("compact", "--endpoint", endpoints[0])
    const first = (yield* head).snapshot_index
    while ((yield* head).snapshot_index === first) yield* put("small", 1)
    const second = (yield* head).snapshot_index
    yield* Effect.promise(() => client.close())
    expect((yield* Effect.andThen(interrupt, end)).stderr).not.toContain("unknown options")
    return Number(second - first)
  }, Effect.scoped)
  expect(yield* entriesBetweenSnapshots("default")).toBeGreaterThan(140)
  const flags = ["--compaction-entries", `${SmallLogDefaults.entriesMax}`]
  expect(yield* entriesBetweenSnapshots("own", ...flags)).toBeLessThan(140)
})
