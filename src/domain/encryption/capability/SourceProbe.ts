/**
 * A source probe is a challenge that asks whether a node could restart (SPEC §14). The node answers with the
 * KEK that its source returns now, and ignores the KEKs in its memory.
 *
 * Proof: `test/layers/encryption/keys/SlotChange.test.ts`.
 */
import * as SlottedDek from "../SlottedDek.ts"
import type { Challenge } from "./Challenge.ts"

/** How long a node waits for its KEK source when it answers a probe. */
export const sourceMillisMax = 30_000

/**
 * Whether a challenge for these keys is a probe: it has a single key, which is wrapped for slots. Any other
 * challenge has no key, both active keys, or a throwaway key without slots.
 */
export const isProbe = (keys: Challenge["keys"]): boolean =>
  keys.length === 1 && SlottedDek.read(keys[0]!.wrapped) !== undefined

/** Returns how much longer than usual the answer to this challenge may take. */
export const extraMillisOf = ({ keys }: Challenge): number => (isProbe(keys) ? sourceMillisMax : 0)
