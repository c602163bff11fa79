/**
 * Searches for a run that shows something, such as a planted bug.
 *
 * A seed chooses a program, which no change to the product can move. Every added Effect operation moves the
 * schedules. So a test names a program, and never a schedule. Proof: `Search.test.ts`.
 */
import { setImmediate } from "node:timers/promises"

export interface Run {
  readonly seed: number
  readonly schedule: number
}

export interface Programs {
  /** The most promising program. */
  readonly seed: number
  /** The distance between seeds of the same theme or story. Defaults to 1. */
  readonly stride?: number
  /** How many programs to try. Defaults to 400. */
  readonly seedsMax?: number
}

const scheduleMax = 30

function* runsOf({ seed, seedsMax = 400, stride = 1 }: Programs): Generator<Run> {
  for (let schedule = 0; schedule <= scheduleMax; schedule++) yield { seed, schedule }
  for (let at = 1; at < seedsMax; at++) yield { seed: seed + at * stride, schedule: 0 }
}

/** Tries the schedules of the first program, then other programs. Returns `undefined` if no run matches. */
export async function find(
  programs: Programs,
  isMatch: (run: Run) => boolean | Promise<boolean>
): Promise<Run | undefined> {
  for (const run of runsOf(programs)) {
    // The memory of a finished run is freed only after a turn of the event loop.
    await setImmediate()
    if (await isMatch(run)) return run
  }
  return undefined
}

/** Returns the flags of `npm run verify -- simulate` that select this run. */
export const flagsOf = ({ schedule = 0, seed }: Pick<Run, "seed"> & Partial<Run>): string =>
  `--seed ${seed}${schedule === 0 ? "" : ` --schedule ${schedule}`}`
