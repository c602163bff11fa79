/** Runs `npm run ledgers` as its header comment describes, with a few ledgers. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as LedgersFailover from "./LedgersFailover.ts"

it.live("ledgers of a killed process go on in the others, with all that was booked", (context) =>
  Effect.gen(function* () {
    if (Postgres.missing !== undefined) return context.skip(Postgres.missing)
    const database = yield* Postgres.start({ hasStandby: false })
    const line = [database, "60", ...(yield* keptPorts(3)).map(String)]
    const ended = yield* Effect.promise(() =>
      ProgramRun.runSource("examples/ledgers/main.ts", ...line)
    )
    const output = `${ended.stdout}${ended.stderr}`
    expect(ended.code, output).toBe(0)
    expect(ended.stdout.trim().split("\n").at(-1)).toBe("all 120 entries are there")
  })
)

it.live("ledgers lose nothing when the database fails over to its standby", (context) =>
  Effect.gen(function* () {
    if (Postgres.missing !== undefined) return context.skip(Postgres.missing)
    const result = yield* LedgersFailover.run({ count: 100, outageSeconds: 0 }, () => Effect.void)
    expect(result).toBe("all 200 entries are there")
  })
)
