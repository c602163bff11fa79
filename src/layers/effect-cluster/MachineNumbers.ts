/**
 * Chooses the machine number that a runner uses in its message ids (SPEC §24).
 *
 * A runner still generates ids after its number is freed: while it stops, and until it registers again. So
 * the number that has been free longest is reused first.
 * Proof: `test/layers/effect-cluster/RunnerTable.test.ts`.
 */

/** A `Snowflake` has ten bits for the number. */
export const countMax = 1_024

/** Earlier releases take the lowest free number and record no use, so unused numbers start at the top. */
const descending = Array.from({ length: countMax }, (_, at) => countMax - 1 - at)

/**
 * Returns the next number and the new history, or `undefined` if all numbers are taken. `history` lists the
 * numbers by when they were last seen in use, oldest first, so freeing a number needs no write.
 */
export function next(history: ReadonlyArray<number>, takenNumbers: ReadonlySet<number>) {
  const usedNumbers = new Set([...history, ...takenNumbers])
  const freedNumbers = history.filter((number) => !takenNumbers.has(number))
  const machineId = descending.find((number) => !usedNumbers.has(number)) ?? freedNumbers.shift()
  if (machineId === undefined) return undefined
  return { machineId, history: [...freedNumbers, ...takenNumbers, machineId] }
}
