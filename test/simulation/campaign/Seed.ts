/** Runs one seed and returns the finding that campaigns, replays and tests report. */
import * as Catching from "../Catching.ts"
import * as PlantedBugs from "../PlantedBugs.ts"
import type * as Program from "../Program.ts"
import * as Shrink from "../Shrink.ts"
import { type Report, simulate } from "../Simulation.ts"

export interface Asked {
  readonly seed: number
  readonly schedule?: number
  readonly nodes: number
  /** The bug to plant. The program is narrowed to what the bug needs. */
  readonly bug?: string | undefined
  /** The positions of the faults to keep. Defaults to all faults. */
  readonly only?: ReadonlyArray<number> | undefined
  /** Skips the second run, which checks that the seed is reproducible. */
  readonly isOnce?: boolean | undefined
}

export interface Finding extends Omit<Report, "reached"> {
  readonly seed: number
  readonly isMismatch: boolean
  /** The positions of the faults that suffice to cause the violation. */
  readonly kept: ReadonlyArray<number>
  readonly reached: ReadonlyArray<readonly [what: string, count: number]>
}

/** Returns the program with all of its faults, ignoring `only`. */
export const programOf = ({ bug, nodes, schedule = 0, seed }: Asked): Program.Program =>
  Catching.programOf(PlantedBugs.named(bug), { seed, schedule, nodes })

export function findingOf(request: Asked): Finding {
  const planted = PlantedBugs.named(request.bug)
  const whole = programOf(request)
  const positions = request.only ?? whole.faults.map((_, at) => at)
  const program = Shrink.only(whole, positions)
  const run = (fewer: Program.Program) => simulate(fewer, planted)
  const report = run(program)
  const { traceHash, violation } = report
  const isMismatch = request.isOnce !== true && run(program).traceHash !== traceHash
  const violationOf = (fewer: Program.Program) => run(fewer).violation
  const shrunk = violation === undefined ? [] : Shrink.shrink(program, { violation, violationOf })
  const kept = shrunk.map((at) => positions[at]!)
  return { ...report, seed: request.seed, isMismatch, kept, reached: [...report.reached] }
}
