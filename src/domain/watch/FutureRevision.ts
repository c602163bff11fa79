/**
 * The rules for a watch that starts beyond the store's next revision (SPEC §22). If the watch resumes, the
 * store has gone back, and the watch fails. Any other watch waits for that revision.
 *
 * Proof: `test/layers/requests/WatchAhead.test.ts`.
 */
import type { Compacted } from "./Errors.ts"

/** Whether a watch was refused because the store has not reached the revision before its start. */
export const isRefusal = ({ from, oldest }: Compacted): boolean => from > oldest

/** The warning for a watch that waits instead of failing with this refusal. */
export const warningOf = ({ from, oldest }: Compacted): string =>
  `a watch starts at revision ${from}, but the store is only at revision ${oldest - 1}, so the watch skips the changes in between. If the store was restored or reset, read the keys again and start a new watch`
