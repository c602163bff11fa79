/**
 * Takes, keeps and frees the seat of a log, by the rules of `Seat` (SPEC §25).
 *
 * Proof: `test/contracts/SeatStore.ts`, `test/layers/replication/postgres/Takeover.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import {
  SharedLogUnavailable,
  type WritesLost
} from "../../../domain/replication/postgres/Errors.ts"
import * as Seat from "../../../domain/replication/postgres/Seat.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import { SeatStore } from "../../../services/replication/SeatStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/** One turn on the seat, with an id of its own. */
export interface Turn {
  /**
   * Returns once this turn holds the seat, with the poll that led to the claim. `decide` gets each poll, and
   * returns the notice of a claim, or `undefined` to wait. After `SharedLogUnavailable`, the wait goes on.
   */
  readonly take: <E>(
    decide: (observation: Seat.Observation) => Effect.Effect<Seat.Notice | undefined, E>
  ) => Effect.Effect<Seat.Observation, E>
  /** Beats once. Returns false if the seat is no longer this turn's. */
  readonly beat: (notice: Effect.Effect<Seat.Notice>) => Effect.Effect<boolean>
  /** Beats, and returns when the seat is no longer this turn's. */
  readonly keep: (notice: Effect.Effect<Seat.Notice>) => Effect.Effect<void>
  /** Frees the seat, if this turn holds it. Without an answer, the seat lapses. */
  readonly leave: (notice: Seat.Notice) => Effect.Effect<void>
  /** Frees the seat with the record of a lost entry, unless another holder is alive. */
  readonly record: (lost: Position) => Effect.Effect<WritesLost["record"]>
}

export const make: Effect.Effect<Turn, never, SeatStore> = Effect.gen(function* () {
  const store = yield* SeatStore
  const now = yield* MonotonicClock.now
  const self = randomBytes(Seat.holderBytes).toString("hex")
  let beatCount = 0
  /** Polls until `step` returns a result. If `step` finds the database unavailable, its poll has failed. */
  const poll = Effect.fnUntraced(function* <A, E>(
    step: (observation: Seat.Observation) => Effect.Effect<A | undefined, E | SharedLogUnavailable>
  ): Effect.fn.Return<A, E> {
    let watch = Seat.unwatched
    const attempt = Effect.gen(function* () {
      const observation = Seat.observe(watch, { body: yield* store.read, self, nowMillis: now() })
      const result = yield* step(observation)
      watch = observation.watch
      return result
    })
    for (; ; yield* Effect.sleep(Seat.pollMillis)) {
      const result = yield* Effect.result(attempt)
      if (Result.isSuccess(result)) {
        if (result.success !== undefined) return result.success
      } else if (result.failure instanceof SharedLogUnavailable) watch = Seat.failed(watch)
      else return yield* Effect.fail(result.failure)
    }
  })
  // A beat that another beat overtakes would be refused, as if the seat were lost.
  const oneAtATime = Semaphore.makeUnsafe(1).withPermits(1)
  const beat: Turn["beat"] = (notice) =>
    Effect.flatMap(notice, (fields) =>
      store.keep({ expected: self, body: Seat.bodyOf(self, beatCount++, fields) })
    ).pipe(
      Effect.orElseSucceed(() => true),
      oneAtATime
    )
  return {
    take: <E>(
      decide: (observation: Seat.Observation) => Effect.Effect<Seat.Notice | undefined, E>
    ) =>
      poll<Seat.Observation, E>(
        Effect.fnUntraced(function* (observation) {
          const notice = yield* decide(observation)
          if (notice === undefined) return undefined
          const body = Seat.bodyOf(self, beatCount++, notice)
          return (yield* store.claim({ expected: observation.body, body }))
            ? observation
            : undefined
        })
      ),
    beat,
    keep: Effect.fnUntraced(function* (notice) {
      do yield* Effect.sleep(Seat.beatMillis)
      while (yield* beat(notice))
    }),
    leave: (notice) =>
      Effect.ignore(store.keep({ expected: self, body: Seat.bodyOf(self, "free", notice) })),
    record: Effect.fnUntraced(function* (lost) {
      let changeCount = 0
      const recording = poll<WritesLost["record"], never>(
        Effect.fnUntraced(function* ({ body: expected, mayRecord, notice }) {
          // A holder that has lost the same entry can still beat once or twice.
          if (notice !== undefined) changeCount += 1
          if (!mayRecord) return changeCount >= Seat.recordBeats ? "superseded" : undefined
          const body = Seat.bodyOf(self, "free", Seat.withLoss(Seat.noticeOf(expected), lost))
          return (yield* store.record({ expected, body })) ? "stored" : undefined
        })
      )
      return yield* RunningClock.timeoutOrElse(Effect.interruptible(recording), {
        duration: Seat.recordMillisMax,
        orElse: () => Effect.succeed("unconfirmed" as const)
      })
    })
  }
})
