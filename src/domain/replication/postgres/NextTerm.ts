/**
 * Chooses a new term when a process takes over a log that is stored in a database (SPEC §25).
 *
 * Adding 1 to the stored term would be unsafe. A database that loses its last commits may also lose its last
 * term, and the next leader would reuse that term. Readers would then mistake the new entries for the lost
 * entries.
 *
 * To avoid this, the term increases by a random number. A lost term is then very unlikely to be chosen again.
 * Proof: `test/contracts/SharedLog.ts`.
 */
import type { Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"

/**
 * Limits the random number that each takeover adds to the term. That number averages about 500,000, so a log
 * reaches the highest term (`termMax`) after about 500 million takeovers.
 */
const stepMask = 0xf_ffff

/** The number of random bytes that {@link nextTerm} needs. */
export const nextTermBytes = 4

/** Returns the term `newest` plus a random positive number. */
export function nextTerm(newest: Term, random: Uint8Array): Term {
  invariant(random.length === nextTermBytes, "the step of a term is drawn from 4 random bytes")
  const randomBits = new DataView(random.buffer, random.byteOffset, random.length).getUint32(0)
  return (newest + 1 + (randomBits & stepMask)) as Term
}
