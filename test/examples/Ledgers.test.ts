/** Runs `npm run example -- ledgers` as its header comment describes, with a few ledgers. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as FaultySql from "../support/FaultySql.ts"
import * as LedgersFailover from "./LedgersFailover.ts"

it.live(
  "the ledgers example encrypts its logs during writes, and loses no entry when a process is killed",
  (context) =>
    Effect.gen(function* () {
      if (Postgres.missing !== undefined) return context.skip(Postgres.missing)
      const database = yield* Postgres.start({ hasStandby: false })
      const line = [database, "60", ...(yield* keptPorts(3)).map(String)]
      const ended = yield* Effect.promise(() =>
        ProgramRun.runSource("examples/ledgers/main.ts", ...line)
      )
      const output = `${ended.stdout}${ended.stderr}`
      expect(ended.code, output).toBe(0)
      expect(ended.stdout).toMatch(/\n60 of 60 logs are clean\nall \d+ entries are there\n$/)
      const sql = yield* FaultySql.connect(database)
      const rows = yield* sql<{ body: Uint8Array }>`SELECT body FROM sealog_entry
      UNION ALL SELECT body FROM sealog_piece UNION ALL SELECT body FROM sealog_record`
      expect(rows.length).toBeGreaterThan(60)
      const texts = rows.map(({ body }) => Buffer.from(body).toString("latin1"))
      expect(texts.filter((text) => /entry\/|booked/.test(text))).toHaveLength(0)
    })
)

it.live("the ledgers example loses no entry when PostgreSQL fails over to its standby", (context) =>
  Effect.gen(function* () {
    if (Postgres.missing !== undefined) return context.skip(Postgres.missing)
    const result = yield* LedgersFailover.run({ count: 100, outageSeconds: 0 }, () => Effect.void)
    expect(result).toMatch(/^all \d+00 entries are there$/)
  })
)
