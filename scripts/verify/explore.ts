/**
 * Visits every state of the cutover on three real nodes, within stated bounds:
 * `npm run -s verify -- explore [--planted | --bug NAME] [--terms N --crashes N --writes N …]`.
 *
 * The run succeeds only if every search ends without a violation, reaches its witnesses and hits no limit.
 * With `--planted`, every planted bug must also be found. `test/exploration/README.md` lists the flags.
 * Proof: `test/exploration/Exploration.test.ts`.
 */
import * as Exploration from "../../test/exploration/Exploration.ts"
import * as Flags from "../../test/exploration/Flags.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const values = await ScriptCommand.parse("explore", Flags.options)
let plan: Exploration.Plan
try {
  plan = Flags.planOf(values)
} catch (cause) {
  console.error(cause instanceof Error ? cause.message : String(cause))
  process.exit(1)
}
process.exitCode = Exploration.run(plan, console.log) ? 0 : 1
