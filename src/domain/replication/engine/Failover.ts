/**
 * How long a cluster can be without a leader after its leader has failed.
 *
 * Proof: `test/layers/node/ElectionTimeout.test.ts`.
 */

/** The time for the votes, and for the new leader's first commit. */
const takeOverMillis = 2_000

/** A follower campaigns after at most two election time-outs. A split vote takes longer, but is rare. */
export const millisOf = (settings: {
  readonly electionTicks: number
  readonly tickMillis: number
}): number => 2 * settings.electionTicks * settings.tickMillis + takeOverMillis
