/**
 * How long tests and scripts wait for something that must eventually happen.
 *
 * The limit detects hangs and does not test speed: correct code stays below it even on a very slow machine.
 * `vitest.config.ts` derives a longer test timeout from it, so that the wait that hangs can report its own
 * name before the test is aborted.
 */
export const hangMillis = 300_000
