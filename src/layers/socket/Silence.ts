/**
 * Detects that a peer has sent nothing for too long.
 *
 * Time is counted in beats, and sockets are read between beats. A process that was suspended or busy
 * therefore reads what has arrived before it decides, and never mistakes its own pause for the peer's
 * silence. Proof: `test/layers/socket/Silence.test.ts`.
 */
import * as Effect from "effect/Effect"

/** The beats per time-out. A peer that sends once per beat is not declared silent if one message is late. */
export const beats = 5

/**
 * Returns once the counter `readCount` has not changed for between four and five fifths of `millisMax`. The
 * counter returns `undefined` while nothing is expected.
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
