/**
 * `npm run -s simulate`: runs simulated clusters, in one of six modes.
 *
 * - `--seeds N --seed S [--nodes 3|5] [--bug NAME] [--workers W] [--resume FILE]` runs the seeds S … S+N−1,
 *   each of them twice.
 * - `--seed S [--schedule N] [--only 3,7]` replays one seed, or some of its faults, and prints the faults it
 *   injected.
 * - `--planted [--bug NAME] [--workers W]` reports a run that catches each planted bug, or the named bug.
 * - `--operators [--seeds N] --seed S [--bug NAME] [--workers W]` runs the shipped procedures under faults.
 * - `--damage`, with the same options, damages disks, which the members must find and repair.
 * - `--expiry`, with the same options, lets keys expire under wrong clocks.
 *
 * A failing seed prints its violation, the command that replays it, and the fewest faults that still cause
 * that violation. Except with `--planted`, the last line is `seeds N, violations N, replay mismatches N,
 * faults N kinds, unreached N`. In a resumed campaign, it includes the earlier seeds. The exit code is 0 only
 * if there are no violations and no mismatches. Proof: `test/simulation/SimulateCommand.test.ts`.
 */
import * as Arguments from "../test/simulation/campaign/Arguments.ts"
import * as Campaign from "../test/simulation/campaign/Campaign.ts"
import * as Planting from "../test/simulation/campaign/Planting.ts"
import * as Replay from "../test/simulation/campaign/Replay.ts"
import * as OperatorCampaign from "../test/simulation/operators/OperatorCampaign.ts"
import * as ScriptCommand from "./ScriptCommand.ts"

async function isGood(): Promise<boolean> {
  const mode = Arguments.of(await ScriptCommand.parse("simulate", Arguments.flags))
  if (mode._tag === "Operators") return OperatorCampaign.run(mode.options)
  if (mode._tag === "Planting") return Planting.search(mode.options)
  return mode._tag === "Campaign" ? Campaign.run(mode.options) : Replay.replay(mode.options)
}

try {
  process.exitCode = (await isGood()) ? 0 : 1
} catch (error) {
  console.error(`simulate: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}
