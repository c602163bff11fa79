/** Reduces a failing program to fewer faults that still fail, which makes the failure easier to read. */
import type { Program } from "./Program.ts"

/** The maximum number of runs to spend on shrinking. */
const triesMax = 60

export interface Failing {
  /** The violation of the full program. */
  readonly violation: string
  readonly violationOf: (program: Program) => string | undefined
}

/**
 * Returns the positions of the remaining faults. Stops when no single fault or range of faults can be
 * removed, or when the tries are used up. The remaining faults violate the same invariant, because a
 * violation of another invariant is a different failure.
 */
export function shrink(program: Program, failing: Failing): ReadonlyArray<number> {
  const invariant = invariantOf(failing.violation)
  let kept = program.faults.map((_, at) => at)
  let tries = 0
  for (let size = Math.ceil(kept.length / 2); size >= 1; size = Math.floor(size / 2)) {
    for (let from = 0; from < kept.length && tries < triesMax; ) {
      const fewer = kept.filter((_, at) => at < from || at >= from + size)
      tries += 1
      const violation = failing.violationOf(only(program, fewer))
      if (violation !== undefined && invariantOf(violation) === invariant) kept = fewer
      else from += size
    }
  }
  return kept
}

/** Returns the invariant's name, which precedes the details in a violation's text. */
export const invariantOf = (violation: string): string => violation.split(":")[0]!

export const only = (program: Program, positions: ReadonlyArray<number>): Program => ({
  ...program,
  faults: positions.flatMap((at) => program.faults[at] ?? [])
})
