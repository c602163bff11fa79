/**
 * Detects that a peer has sent nothing for too long.
 *
 * The time-out consists of several short sleeps (beats) instead of one long sleep. However long this process
 * is suspended or busy, the pause uses up only one beat. Data that arrived during the pause is read before
 * the next beat ends. So the process never mistakes its own pause for the peer's silence.
 * Proof: `test/layers/base/socket/IdleTimeout.test.ts`.
 */
import * as Effect from "effect/Effect"

/**
 * A time-out is divided into this many equal intervals, called beats. A peer that sends one keep-alive per
 * beat can be late once without timing out.
 */
export const beats = 5

/**
 * Waits until the peer has been silent for 80% to 100% of `millisMax`. `readCount` returns a count of the
 * data received, and the peer is silent while that count does not change. While no data is expected,
 * `readCount` must return `undefined`, which restarts the time-out.
 */
export const of = Effect.fnUntraced(function* (
  readCount: () => number | undefined,
  millisMax: number
) {
  let previous = readCount()
  for (let silentBeats = 0; silentBeats < beats - 1; ) {
    yield* Effect.sleep(millisMax / beats)
    const current = readCount()
    silentBeats = current !== undefined && current === previous ? silentBeats + 1 : 0
    previous = current
  }
})
