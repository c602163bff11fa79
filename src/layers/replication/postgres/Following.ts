/**
 * Implements `SharedLog.follow`, an endless stream of log entries, by reading page after page (SPEC §25).
 *
 * Proof: `test/layers/node/SharedCompaction.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import { mebibyte } from "../../../domain/Limits.ts"
import type * as Position from "../../../domain/replication/raft/Position.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"

type Log = SharedLog["Service"]

/** The size limit of a page. A larger entry gets a page of its own. */
const pageBytes = mebibyte

/** The default pause between two polls. It doubles from `min` to `max` while no entries arrive. */
export const pollMillis = { min: 20, max: 1_000 } as const

/** The time that a reader's query may take. */
const readMillis = 30

/**
 * Tracks when readers with the default pauses will have polled the entries appended so far. A reader's pause
 * is never longer than `min` plus the time since its last entry.
 */
export const makePolls = Effect.map(MonotonicClock.now, (now) => {
  let appendedAt = Number.NEGATIVE_INFINITY
  let polledAt = Number.NEGATIVE_INFINITY
  return {
    appended: (): void => {
      const at = now()
      const pauseMillis = Math.min(pollMillis.min + at - appendedAt, pollMillis.max)
      polledAt = Math.max(polledAt, at + pauseMillis + readMillis)
      appendedAt = at
    },
    awaitNext: Effect.suspend(() => Effect.sleep(Math.max(0, Math.ceil(polledAt - now()))))
  }
})

/**
 * Builds `follow` from `read`. After an empty read or a database outage, `follow` waits by calling `pause`.
 * `idlePolls` is the number of consecutive reads without entries, so that `pause` can back off.
 */
export const follow =
  (read: Log["read"], pause: (idlePolls: number) => Effect.Effect<void>): Log["follow"] =>
  (from) =>
    Stream.paginate({ after: from, idlePolls: 0, isAnswered: true }, (state) =>
      Effect.gen(function* () {
        if (state.idlePolls > 0) yield* pause(state.idlePolls)
        const page = yield* read({ after: state.after, bytesMax: pageBytes }).pipe(
          Effect.catchTag("SharedLogUnavailable", (error) =>
            // Log once per outage, because an outage may be long.
            Effect.as(state.isAnswered ? Effect.logWarning(error.message) : Effect.void, undefined)
          )
        )
        const isAnswered = page !== undefined
        const last = page?.entries.at(-1)
        if (page === undefined || last === undefined) {
          const { after, idlePolls } = state
          return [[], Option.some({ after, idlePolls: idlePolls + 1, isAnswered })]
        }
        const after: Position.Position = { term: last.term, index: last.index }
        return [[page.entries], Option.some({ after, idlePolls: 0, isAnswered })]
      })
    )
