/**
 * `npm run -s narrow-links -- --seeds N --seed S`: lets a simulated member return over a narrow link, once
 * for each seed from S on. The seed draws the link, the backlog and the load.
 *
 * A failure prints the command that repeats it. The last line is `seeds N, violations N`. The exit code is 0
 * only if a seed ran and none failed. Proof: `test/simulation/links/NarrowLink.test.ts`.
 */
import * as Flag from "effect/cli/Flag"
import * as NarrowLink from "../test/simulation/links/NarrowLink.ts"
import * as ScriptCommand from "./ScriptCommand.ts"

const { seed: first, seeds } = await ScriptCommand.parse("narrow-links", {
  seeds: Flag.Int("seeds").pipe(Flag.withDefault(1)),
  seed: Flag.Int("seed").pipe(Flag.withDefault(1))
})

let violationCount = 0
for (let seed = first; seed < first + seeds; seed++) {
  const round = NarrowLink.drawn(seed)
  const violation = NarrowLink.simulate(seed, round)
  if (violation === undefined) continue
  violationCount += 1
  console.log(`${violation}\n${JSON.stringify(round)}\nnpm run -s narrow-links -- --seed ${seed}`)
}
console.log(`seeds ${seeds}, violations ${violationCount}`)
process.exitCode = seeds > 0 && violationCount === 0 ? 0 : 1
