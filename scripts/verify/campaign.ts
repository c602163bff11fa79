/**
 * `npm run -s verify -- campaign --minutes N`: runs the simulator, lives of a node, narrow links, slow disks,
 * the nemesis, power losses, the fuzzer and planted bugs in turn until the time is up. A random search gets a
 * new seed in each turn.
 *
 * A turn that has started runs to its end, which can take some minutes. A failed turn prints all its output,
 * with the seed and the command that repeats it. The last line is `turns N, failed N`. The exit code is 0
 * only if no turn failed.
 */

import { randomInt } from "node:crypto"
import { availableParallelism } from "node:os"
import * as Clock from "effect/Clock"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as PlantedBugs from "../../test/simulation/PlantedBugs.ts"
import * as LongRun from "../processes/LongRun.ts"
import * as Postgres from "../processes/Postgres.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

class CampaignFailed extends Data.TaggedError("CampaignFailed")<{ readonly message: string }> {}

/** A script's name and its arguments. */
type Turn = readonly [script: string, ...line: ReadonlyArray<string>]

const workers = ["--workers", String(availableParallelism())]

const turns: ReadonlyArray<() => Turn> = [
  () => ["simulate", "--seeds", "100", ...workers],
  () => ["life", "--seeds", "8"],
  () => ["narrow-links", "--seeds", "20"],
  () => ["slow-disks", "--seeds", "40"],
  () => ["sealing-bugs"],
  () => ["nemesis", "--episodes", "1"],
  () => ["power-loss", "--images", "60"],
  () => ["simulate", "--seeds", "40", "--nodes", "5", ...workers],
  () => ["nemesis", "--episodes", "1", "--cutover"],
  () => ["simulate", "--story", "--seeds", "30", ...workers],
  () => ["simulate", "--damage", "--seeds", "60", ...workers],
  () => ["simulate", "--story", "--seeds", "30", ...workers],
  () => ["life", "--seeds", "4", ...(Postgres.missing === undefined ? ["--database"] : [])],
  () => ["fuzz", "--inputs", "500000"],
  () => ["simulate", "--planted", "--bug", pickRandom(Object.keys(PlantedBugs.all))]
]

const pickRandom = (names: ReadonlyArray<string>): string => names[randomInt(names.length)]!

const run = ([script, ...line]: Turn) =>
  LongRun.run(process.execPath, [`scripts/verify/${script}.ts`, ...line])

const command = Command.make(
  "campaign",
  {
    minutes: Flag.Int("minutes").pipe(
      Flag.withDefault(10),
      Flag.withDescription("No turn starts after this many minutes")
    )
  },
  Effect.fnUntraced(function* ({ minutes }) {
    if (minutes < 1) return yield* new CampaignFailed({ message: "--minutes must be at least 1" })
    const end = (yield* Clock.currentTimeMillis) + minutes * 60_000
    let [count, failedCount] = [0, 0]
    while ((yield* Clock.currentTimeMillis) < end) {
      const [script, ...line] = turns[count % turns.length]!()
      const seed = script === "sealing-bugs" ? [] : ["--seed", String(randomInt(2 ** 31))]
      const turn: Turn = [script, ...line, ...seed]
      const { code, lastLine, output } = yield* run(turn)
      count += 1
      if (code !== 0) failedCount += 1
      console.log(
        code === 0
          ? `${turn.join(" ")}: ${lastLine}`
          : `FAILED with exit code ${code ?? "none"}: npm run -s verify -- ${turn.join(" ")}\n${output}`
      )
    }
    console.log(`turns ${count}, failed ${failedCount}`)
    if (failedCount > 0)
      return yield* new CampaignFailed({ message: `${failedCount} turns failed` })
  })
)

ScriptCommand.runMain(command)
