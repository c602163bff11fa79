/**
 * The term in which the next process leads a log in a database (SPEC §25).
 *
 * Not simply one more: a database that comes back without its last commits may have lost who led last, and
 * the next one would lead in that same term. Its entries would then pass for those that readers have seen.
 * Proof: `test/contracts/SharedLog.ts`.
 */
import type { Term } from "../Ids.ts"
import { invariant } from "../Invariant.ts"

/** Steps of half a million on average leave room for 500 million terms below `termMax`. */
const stepMask = 0xf_ffff

/** How many random bytes it takes. */
export const nextTermBytes = 4

/** Above `newest`, by a random step. */
export function nextTerm(newest: Term, random: Uint8Array): Term {
  invariant(random.length === nextTermBytes, "the step of a term is drawn from 4 random bytes")
  const drawn = new DataView(random.buffer, random.byteOffset, random.length).getUint32(0)
  return (newest + 1 + (drawn & stepMask)) as Term
}
