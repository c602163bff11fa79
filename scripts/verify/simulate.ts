/**
 * `npm run -s verify -- simulate`: runs simulated clusters, in one of four modes.
 *
 * - `--seeds N --seed S [--nodes 3|5] [--bug NAME] [--workers W] [--resume FILE]` runs the seeds S … S+N−1,
 *   each of them twice.
 * - `--seed S [--schedule N] [--only 3,7]` replays one seed, or some of its faults, and prints the faults it
 *   injected.
 * - `--planted [--bug NAME] [--workers W]` reports a run that catches each planted bug, or the named bug.
 * - `--story [--seeds N] --seed S [--nodes 1|3|5] [--bug NAME] [--workers W]` runs the features together, as
 *   the seed switches them on. `--operators`, `--purge`, `--damage` and `--expiry` select the switches.
 *
 * A failing seed prints its violation, the command that replays it, and the fewest faults that still cause
 * that violation. Except with `--planted`, the last line is `seeds N, violations N, replay mismatches N,
 * faults N kinds, unreached N`. In a resumed campaign, it includes the earlier seeds. The exit code is 0 only
 * if there are no violations and no mismatches. Proof: `test/simulation/SimulateCommand.test.ts`.
 */
import * as Arguments from "../../test/simulation/campaign/Arguments.ts"
import * as Campaign from "../../test/simulation/campaign/Campaign.ts"
import * as Planting from "../../test/simulation/campaign/Planting.ts"
import * as Replay from "../../test/simulation/campaign/Replay.ts"
import * as StoryCampaign from "../../test/simulation/story/StoryCampaign.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

async function isGood(): Promise<boolean> {
  const mode = Arguments.of(await ScriptCommand.parse("simulate", Arguments.flags))
  if (mode._tag === "Story") return StoryCampaign.run(mode.options)
  if (mode._tag === "Planting") return Planting.search(mode.options)
  return mode._tag === "Campaign" ? Campaign.run(mode.options) : Replay.replay(mode.options)
}

try {
  process.exitCode = (await isGood()) ? 0 : 1
} catch (error) {
  console.error(`simulate: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}
