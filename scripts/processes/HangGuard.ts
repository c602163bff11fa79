/**
 * How long tests and scripts wait for something that must eventually happen.
 *
 * The limit detects hangs and does not test speed: correct code stays below the default even on a very slow
 * machine. `vitest.config.ts` derives a longer test timeout from it, so that the wait that hangs can report
 * its own name before the test is aborted.
 *
 * Proof: `test/scripts/HangGuard.test.ts`.
 */

const secondsMax = 300

/** The limit for a value of SEALOG_TEST_HANG_SECONDS, which can only lower it. */
export function millisOf(variable: string | undefined): number {
  const seconds = variable ? Number(variable) : secondsMax
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= secondsMax) return 1_000 * seconds
  throw new Error(
    `SEALOG_TEST_HANG_SECONDS is "${variable}"; set it to a whole number from 1 to ${secondsMax}`
  )
}

export const hangMillis: number = millisOf(process.env.SEALOG_TEST_HANG_SECONDS)
