/**
 * The order in which runners get the machine numbers of their message ids (SPEC §24).
 *
 * A runner still draws ids after its number is freed: while it stops, and until it has registered again.
 * So the number that has been free longest comes first. Proof: `test/layers/effect-cluster/RunnerTable.test.ts`.
 */

/** A `Snowflake` has ten bits for the number. */
export const countMax = 1_024

/** Earlier releases take the lowest free number and record no use, so unused numbers start at the top. */
const descending = Array.from({ length: countMax }, (_, at) => countMax - 1 - at)

/**
 * The next number and the new history, or `undefined` if all numbers are taken. `history` lists the numbers
 * by when they were last seen in use, oldest first, so freeing a number needs no write.
 */
export function next(history: ReadonlyArray<number>, taken: ReadonlySet<number>) {
  const used = new Set([...history, ...taken])
  const freed = history.filter((number) => !taken.has(number))
  const machineId = descending.find((number) => !used.has(number)) ?? freed.shift()
  if (machineId === undefined) return undefined
  return { machineId, history: [...freed, ...taken, machineId] }
}
