/**
 * The header that carries the rest of a forwarded write's time-out to the leader, in milliseconds (SPEC §9).
 *
 * The header can only shorten the leader's own time-out, so any caller may send it.
 * Proof: `test/layers/server/forwarding/WriteDeadline.test.ts`.
 */

export const name = "sealog-timeout"

/** The sender keeps this much of its time for the way there and back, so that the leader answers first. */
export const travelMillisOf = (timeoutMillis: number): number => Math.min(timeoutMillis / 10, 250)

/** Returns `ownMillis` if the header is missing or unreadable. */
export function decode(text: string | undefined, ownMillis: number): number {
  const millis = Number(text)
  return millis >= 0 ? Math.min(millis, ownMillis) : ownMillis
}
