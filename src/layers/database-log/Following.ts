/** `follow` of every layer of `SharedLog`: its pages one after the other, without an end (SPEC §25). */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import { mebibyte } from "../../domain/Limits.ts"
import type * as Position from "../../domain/raft/Position.ts"
import type { SharedLog } from "../../services/database-log/SharedLog.ts"

type Log = SharedLog["Service"]

/** Of one page; an entry that is larger comes alone. */
const pageBytes = mebibyte

/**
 * `pause` waits before the next look after one that has found nothing, or no database; it is told how many
 * such looks there were in a row.
 */
export const follow =
  (read: Log["read"], pause: (idleLooks: number) => Effect.Effect<void>): Log["follow"] =>
  (from) =>
    Stream.paginate({ after: from, idleLooks: 0, isAnswered: true }, (state) =>
      Effect.gen(function* () {
        if (state.idleLooks > 0) yield* pause(state.idleLooks)
        const page = yield* read({ after: state.after, bytesMax: pageBytes }).pipe(
          Effect.catchTag("SharedLogUnavailable", (error) =>
            // Once for each silence: it may last.
            Effect.as(state.isAnswered ? Effect.logWarning(error.message) : Effect.void, undefined)
          )
        )
        const isAnswered = page !== undefined
        const last = page?.entries.at(-1)
        if (page === undefined || last === undefined) {
          const { after, idleLooks } = state
          return [[], Option.some({ after, idleLooks: idleLooks + 1, isAnswered })]
        }
        const after: Position.Position = { term: last.term, index: last.index }
        return [[page.entries], Option.some({ after, idleLooks: 0, isAnswered })]
      })
    )
