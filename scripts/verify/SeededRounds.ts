/** The command line of a simulation in which each seed draws one round: `--seeds N --seed S`. */
import * as Flag from "effect/cli/Flag"
import * as ScriptCommand from "../ScriptCommand.ts"

interface Simulation<Round> {
  readonly drawn: (seed: number) => Round
  /** Returns the violation, if there is one. */
  readonly simulate: (seed: number, round: Round) => string | undefined
}

export async function run<Round>(
  script: string,
  { drawn, simulate }: Simulation<Round>
): Promise<void> {
  const { seed: first, seeds } = await ScriptCommand.parse(script, {
    seeds: Flag.Int("seeds").pipe(Flag.withDefault(1)),
    seed: Flag.Int("seed").pipe(Flag.withDefault(1))
  })
  let violationCount = 0
  for (let seed = first; seed < first + seeds; seed++) {
    const round = drawn(seed)
    const violation = simulate(seed, round)
    if (violation === undefined) continue
    violationCount += 1
    console.log(
      `${violation}\n${JSON.stringify(round)}\nnpm run -s verify -- ${script} --seed ${seed}`
    )
  }
  console.log(`seeds ${seeds}, violations ${violationCount}`)
  process.exitCode = seeds > 0 && violationCount === 0 ? 0 : 1
}
