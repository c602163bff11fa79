/**
 * `npm run -s bench -- messages [--json]`: measures persisted messages between three processes of an Effect
 * cluster. Rounds alternate between Sealog and Effect's SQL storage on PostgreSQL.
 *
 * Each message is stored and then handled by an entity somewhere in the cluster. Its reply is also stored
 * before the caller receives it. Sealog runs as three sealed members, one in each process. PostgreSQL is
 * measured twice: as a single server, and with a synchronous standby.
 */

import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Postgres from "../scripts/processes/Postgres.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { summaryOf } from "../test/support/Summary.ts"
import type { Stretch } from "./cluster/Callers.ts"
import * as Turns from "./cluster/Turns.ts"
import * as RunnerProcesses from "./messages/RunnerProcesses.ts"

const perProcess = [1, 21, 85]

const flags = {
  rounds: Flag.Int("rounds").pipe(
    Flag.withDefault(5),
    Flag.withDescription("Number of rounds for each storage")
  ),
  seconds: Flag.Finite("seconds").pipe(
    Flag.withDefault(3),
    Flag.withDescription("Length of a round")
  ),
  "warm-seconds": Flag.Finite("warm-seconds").pipe(
    Flag.withDefault(15),
    Flag.withDescription("Length of the warm-up for each storage")
  ),
  json: Flag.Boolean("json").pipe(
    Flag.withDefault(false),
    Flag.withDescription("Print the result as one line of JSON")
  )
}

type Runners = Effect.Success<ReturnType<typeof RunnerProcesses.startAll>>

/** Runs one round on all three processes at once, and combines their measurements. */
const roundOf = (runners: Runners, callers: number, seconds: number) =>
  Effect.map(
    Effect.forEach(runners, (runner) => runner.run(callers, seconds), { concurrency: "unbounded" }),
    (stretches) => {
      const median = (field: "p50Millis" | "p99Millis") =>
        summaryOf(stretches.map((stretch) => stretch[field])).median
      return {
        perSecond: stretches.reduce((sum, { perSecond }) => sum + perSecond, 0),
        p50Millis: median("p50Millis"),
        p99Millis: median("p99Millis"),
        errors: stretches.reduce((sum, { errors }) => sum + errors, 0)
      } satisfies Partial<Stretch>
    }
  )

const compare = Effect.fnUntraced(function* (
  sides: ReadonlyArray<{ readonly name: string; readonly runners: Runners }>,
  callers: number,
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number }
) {
  const turns = sides.map(({ name, runners }) => ({
    name,
    round: roundOf(runners, callers, seconds)
  }))
  const results = yield* Turns.take(turns, rounds)
  return results.map(({ name, rounds }) => {
    const median = (field: "perSecond" | "p50Millis" | "p99Millis") =>
      summaryOf(rounds.map((round) => round[field])).median
    return {
      ...{ name, callers: callers * sides[0]!.runners.length },
      ...{ perSecond: median("perSecond") },
      ...{ p50Millis: median("p50Millis"), p99Millis: median("p99Millis") },
      errors: rounds.reduce((sum, { errors }) => sum + errors, 0)
    }
  })
})

const command = Command.make(
  "bench messages",
  flags,
  Effect.fnUntraced(function* ({ json, "warm-seconds": warmSeconds, ...options }) {
    const print = (line: string) => Effect.sync(() => console.log(line))
    const postgres = yield* Postgres.start({ hasStandby: false })
    const withStandby = yield* Postgres.start({ hasStandby: true })
    const sides = [
      { name: "PostgreSQL", runners: yield* RunnerProcesses.startAll(postgres) },
      { name: "PostgreSQL with a standby", runners: yield* RunnerProcesses.startAll(withStandby) },
      { name: "Sealog", runners: yield* RunnerProcesses.startAll() }
    ]
    for (const { runners } of sides) yield* roundOf(runners, perProcess.at(-1)!, warmSeconds)
    const all = []
    for (const callers of perProcess) {
      const results = yield* compare(sides, callers, options)
      all.push(...results)
      if (json) continue
      yield* print(`${callers * 3} callers`)
      for (const { errors, name, p50Millis, p99Millis, perSecond } of results) {
        const ratio = perSecond / results[0]!.perSecond
        yield* print(
          `  ${name}: ${perSecond.toFixed(0)}/s (${ratio.toFixed(2)}), p50 ${p50Millis.toFixed(1)} ms, p99 ${p99Millis.toFixed(1)} ms${errors === 0 ? "" : `, ${errors} errors`}`
        )
      }
    }
    if (json) yield* print(JSON.stringify(all))
  }, Effect.scoped)
)

ScriptCommand.runMain(command)
