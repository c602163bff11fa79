/**
 * Chooses the machine number that a runner uses in its message ids (SPEC §24).
 *
 * A runner can keep generating ids after its number is freed, either while it stops or until it registers
 * again. If another runner got that number immediately, both could generate the same id. To make that
 * unlikely, the number that has been free the longest is reused first.
 * Proof: `test/layers/library/effect-cluster/RunnerTable.test.ts`.
 */

/** A `Snowflake` has ten bits for the machine number. */
export const countMax = 1_024

/**
 * Unused numbers are assigned from the highest down. Runners of earlier releases start from the lowest
 * number, and do not record which numbers they have used. Starting from the highest number makes a collision
 * with those runners unlikely.
 */
const descending = Array.from({ length: countMax }, (_, at) => countMax - 1 - at)

/**
 * Chooses the next machine number, and returns it with the updated history. Returns `undefined` if all
 * numbers are taken.
 *
 * `history` lists the numbers that have been used, ordered by when each was last seen in use, oldest first.
 * The history needs no update when a number is freed.
 */
export function next(history: ReadonlyArray<number>, takenNumbers: ReadonlySet<number>) {
  const usedNumbers = new Set([...history, ...takenNumbers])
  const freedNumbers = history.filter((number) => !takenNumbers.has(number))
  const machineId = descending.find((number) => !usedNumbers.has(number)) ?? freedNumbers.shift()
  if (machineId === undefined) return undefined
  return { machineId, history: [...freedNumbers, ...takenNumbers, machineId] }
}
