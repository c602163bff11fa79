/**
 * `npm run -s verify -- life --seeds N --seed S [--database]`: takes a node through its life with awkward
 * data, once for each seed from S on. With `--database`, the node keeps its log in a PostgreSQL of its own.
 *
 * A failure prints the command that repeats it. The last line is `lives N, failed N`. The exit code is 0 only
 * if a life ran and none failed. Proof: `test/life/Life.test.ts`.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Life from "../../test/life/Life.ts"
import * as Postgres from "../processes/Postgres.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const {
  database,
  seed: first,
  seeds
} = await ScriptCommand.parse("life", {
  seeds: Flag.Int("seeds").pipe(Flag.withDefault(1)),
  seed: Flag.Int("seed").pipe(Flag.withDefault(1)),
  database: Flag.Boolean("database").pipe(Flag.withDefault(false))
})

const main = Effect.gen(function* () {
  const databaseUrl = database ? (yield* Postgres.startAlone).primary.url : undefined
  let failedCount = 0
  for (let seed = first; seed < first + seeds; seed++) {
    const result = yield* Effect.result(Life.run({ seed, databaseUrl }))
    if (Result.isFailure(result)) failedCount += 1
    console.log(
      Result.isFailure(result)
        ? result.failure.message
        : `seed ${seed}: at most ${Math.round(100 * result.success)} % of the allowed size`
    )
  }
  console.log(`lives ${seeds}, failed ${failedCount}`)
  process.exitCode = seeds > 0 && failedCount === 0 ? 0 : 1
})

NodeRuntime.runMain(Effect.scoped(main))
