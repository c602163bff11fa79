/**
 * Takes, keeps and frees the seat of a log, by the rules of `Seat` (SPEC §25).
 *
 * Proof: `test/layers/database-log/SeatSql.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { SharedLogUnavailable } from "../../domain/database-log/Errors.ts"
import * as Seat from "../../domain/database-log/Seat.ts"
import { SeatStore } from "../../services/database-log/SeatStore.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"

/** One turn on the seat, with an id of its own. */
export interface Turn {
  /**
   * Returns once this turn holds the seat. `inspect` gets each poll before a claim, and can fail the wait. If
   * it fails with `SharedLogUnavailable`, the poll counts as failed.
   */
  readonly take: <E>(
    inspect: (observation: Seat.Observation) => Effect.Effect<void, E>
  ) => Effect.Effect<void, E>
  /** Beats, and returns when the seat is no longer this turn's. */
  readonly keep: (notice: Effect.Effect<Seat.Notice>) => Effect.Effect<void>
  /** Frees the seat, if this turn holds it. Without an answer, the seat lapses. */
  readonly leave: (notice: Seat.Notice) => Effect.Effect<void>
}

export const make: Effect.Effect<Turn, never, SeatStore> = Effect.gen(function* () {
  const store = yield* SeatStore
  const now = yield* MonotonicClock.now
  const self = randomBytes(Seat.holderBytes).toString("hex")
  let beat = 0
  return {
    take: Effect.fnUntraced(function* (inspect) {
      let watch = Seat.unwatched
      const poll = Effect.gen(function* () {
        const body = yield* store.read
        const observation = Seat.observe(watch, { body, self, nowMillis: now() })
        yield* inspect(observation)
        watch = observation.watch
        if (!observation.mayClaim) return false
        return yield* store.claim({ expected: body, body: Seat.bodyOf(self, beat++) })
      })
      for (; ; yield* Effect.sleep(Seat.pollMillis)) {
        const result = yield* Effect.result(poll)
        if (Result.isSuccess(result)) {
          if (result.success) return
        } else if (result.failure instanceof SharedLogUnavailable) watch = Seat.failed(watch)
        else return yield* Effect.fail(result.failure)
      }
    }),
    keep: Effect.fnUntraced(function* (notice) {
      for (let isHeld = true; isHeld; ) {
        yield* Effect.sleep(Seat.beatMillis)
        const body = Seat.bodyOf(self, beat++, yield* notice)
        isHeld = yield* Effect.orElseSucceed(store.keep({ expected: self, body }), () => true)
      }
    }),
    leave: (notice) =>
      Effect.ignore(store.keep({ expected: self, body: Seat.bodyOf(self, "free", notice) }))
  }
})
