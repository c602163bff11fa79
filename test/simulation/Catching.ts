/**
 * Decides whether a seed catches a planted bug: with the bug, the run violates an invariant that the bug
 * breaks, and without it the run violates nothing. The tests and `npm run -s verify -- simulate --planted`
 * share this rule.
 *
 * A bug must not count as caught because its program also breaks a correct cluster, or because the simulation
 * itself failed. Proof: `PlantedBugs.test.ts`.
 */
import * as Planted from "./Planted.ts"
import { breaks } from "./PlantedBugBreaks.ts"
import * as PlantedBugs from "./PlantedBugs.ts"
import * as Program from "./Program.ts"
import * as Search from "./Search.ts"
import { simulate } from "./Simulation.ts"

export interface Seed extends Search.Run {
  readonly nodes: number
}

/** Without a `seed`, the search starts with the bug's own program. */
export interface Task extends Partial<Search.Programs> {
  readonly bug: string
  readonly nodes: number
}

/** Returns a run that catches the bug, or `undefined` if the bug survives. */
export const search = ({ bug, nodes, ...programs }: Task): Promise<Search.Run | undefined> =>
  Search.find({ seed: PlantedBugs.all[bug]!.seed, ...programs }, (run) =>
    isCaughtBy(bug, { ...run, nodes })
  )

/** Returns the seed's program, narrowed to what the bug needs if the bug defines a narrowing. */
export const programOf = (
  { program }: Planted.Planted,
  { nodes, schedule, seed }: Seed
): Program.Program => {
  const drawn = { ...Program.drawn(seed, nodes), schedule }
  return program === undefined ? drawn : program(drawn)
}

function isCaughtBy(bug: string, seed: Seed): boolean {
  const planted = PlantedBugs.named(bug)
  const program = programOf(planted, seed)
  const { invariant } = outcomeOf(program, planted)
  const brokenInvariants: ReadonlyArray<string> = breaks[bug] ?? []
  if (invariant === undefined || !brokenInvariants.includes(invariant)) return false
  if (cachedOutcomeOf(program, Planted.none).invariant !== undefined) return false
  const besides = planted.besides && cachedOutcomeOf(program, planted.besides)
  // A liveness violation has too many possible causes to disqualify the seed.
  return besides?.invariant === undefined || besides.invariant === "liveness"
}

interface Outcome {
  readonly invariant: string | undefined
}

function outcomeOf(program: Program.Program, planted: Planted.Planted): Outcome {
  return { invariant: simulate(program, planted).violation?.split(":")[0] }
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
