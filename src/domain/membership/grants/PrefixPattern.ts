/**
 * Reads the prefix that limits a new grant or a ticket (SPEC §21).
 *
 * An empty prefix usually comes from an unset variable, and `tenants/1` would also open `tenants/10/`. A
 * final `*` says that this is meant.
 * Proof: `test/layers/command/AccessPrefix.test.ts`, `test/layers/http/KvHttpRequests.test.ts`.
 */

export const advice =
  "a prefix must end in a separator, as in tenants/1/. To include every key that begins with a text, end it in *, as in tenants/1* or *"

/** A separator is any character except a letter or a digit. */
export const endsInSeparator = (text: string): boolean => /[^\p{L}\p{M}\p{N}]$/u.test(text)

/** Returns the prefix without a final `*`, or `undefined` if it may open more keys than were meant. */
export function prefixOf(text: string): string | undefined {
  if (text.endsWith("*")) return text.slice(0, -1)
  return endsInSeparator(text) ? text : undefined
}
