/** Pauses that double up to a limit. The caller adds any jitter. Proof: `test/domain/Backoff.test.ts`. */

export interface Pauses {
  readonly min: number
  readonly max: number
}

/** Returns the pause after `retries` earlier pauses. The first pause is always `min`. */
export const millis = (retries: number, { max, min }: Pauses): number =>
  retries <= 0 ? min : Math.min(min * 2 ** retries, max)
