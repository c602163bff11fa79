/**
 * Decides whether a seed catches a planted bug: with the bug, the run violates an invariant that the bug
 * breaks, and without it the run violates nothing. The tests and `npm run -s simulate -- --planted` share
 * this rule.
 *
 * A bug must not count as caught because its program also breaks a correct cluster, or because the simulation
 * itself failed. Proof: `PlantedBugs.test.ts`.
 */
import * as Planted from "./Planted.ts"
import { breaks } from "./PlantedBugBreaks.ts"
import * as PlantedBugs from "./PlantedBugs.ts"
import * as Program from "./Program.ts"
import { simulate } from "./Simulation.ts"

export interface Seed {
  readonly seed: number
  readonly nodes: number
}

export interface Caught extends Seed {
  /** The invariant that the run violated. */
  readonly invariant: string
}

/** A seed that catches a bug, and the number of scheduler turns needed to show that. */
export interface Measured extends Caught {
  readonly steps: number
}

/** Returns the seed's program, narrowed to what the bug needs if the bug defines a narrowing. */
export const programOf = ({ program }: Planted.Planted, { nodes, seed }: Seed): Program.Program => {
  const drawn = Program.drawn(seed, nodes)
  return program === undefined ? drawn : program(drawn)
}

/** Returns `undefined` if the seed does not reveal the bug, or also fails without the bug. */
export function caughtBy(bug: string, { nodes, seed }: Seed): Measured | undefined {
  const planted = PlantedBugs.named(bug)
  const program = programOf(planted, { nodes, seed })
  const { invariant, steps } = outcomeOf(program, planted)
  const brokenInvariants: ReadonlyArray<string> = breaks[bug] ?? []
  if (invariant === undefined || !brokenInvariants.includes(invariant)) return undefined
  const baseline = cachedOutcomeOf(program, Planted.none)
  if (baseline.invariant !== undefined) return undefined
  const besides = planted.besides && cachedOutcomeOf(program, planted.besides)
  // A liveness violation has too many possible causes to disqualify the seed.
  if (besides?.invariant !== undefined && besides.invariant !== "liveness") return undefined
  return { seed, nodes, invariant, steps: steps + baseline.steps + (besides?.steps ?? 0) }
}

/** Returns the number of scheduler turns that this seed takes without a bug. */
export const soundStepsOf = ({ nodes, seed }: Seed): number =>
  cachedOutcomeOf(Program.drawn(seed, nodes), Planted.none).steps

interface Outcome {
  readonly invariant: string | undefined
  readonly steps: number
}

function outcomeOf(program: Program.Program, planted: Planted.Planted): Outcome {
  const { steps, violation } = simulate(program, planted)
  return { invariant: violation?.split(":")[0], steps }
}

/** Cached outcomes, keyed by the planted bug and then by the program as JSON. */
const outcomes = new Map<Planted.Planted, Map<string, Outcome>>()

/** Caches `outcomeOf`, because many bugs are compared with the same baseline run. */
function cachedOutcomeOf(program: Program.Program, planted: Planted.Planted): Outcome {
  const byProgram = outcomes.get(planted) ?? new Map<string, Outcome>()
  outcomes.set(planted, byProgram)
  const key = JSON.stringify(program)
  const outcome = byProgram.get(key) ?? outcomeOf(program, planted)
  byProgram.set(key, outcome)
  return outcome
}
