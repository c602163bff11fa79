/**
 * A watch that starts beyond the store's next revision fails, because the store has gone back (SPEC §22).
 *
 * Proof: `test/layers/requests/WatchAhead.test.ts`.
 */
import type { Compacted } from "./Errors.ts"

/** Whether a watch was refused because the store has not reached the revision before its start. */
export const isRefusal = ({ from, oldest }: Compacted): boolean => from > oldest
