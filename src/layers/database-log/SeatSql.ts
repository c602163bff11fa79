/**
 * Takes, keeps and frees the seat of a log in PostgreSQL, by the rules of `Seat` (SPEC §25).
 *
 * The seat has its own connection, so that busy or slow commits do not make its holder look dead.
 * Proof: `test/layers/database-log/SeatSql.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type { SqlClient } from "effect/sql/SqlClient"
import { SharedLogUnavailable } from "../../domain/database-log/Errors.ts"
import * as Seat from "../../domain/database-log/Seat.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import { defaultTablePrefix } from "./Options.ts"
import * as Pool from "./Pool.ts"
import * as Rows from "./Rows.ts"
import * as StatementRunner from "./StatementRunner.ts"
import * as Statements from "./Statements.ts"

const answerMillis = 2_000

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

export const make: (log: string) => Effect.Effect<Turn, never, Scope.Scope | SqlClient> =
  Effect.fnUntraced(function* (log) {
    const statements = Statements.make(defaultTablePrefix)
    const pool = yield* Pool.acquire(1)
    const ask = StatementRunner.make({ log, pool, statements, answerMillis, patienceMillis: 0 })
    const now = yield* MonotonicClock.now
    const self = randomBytes(Seat.holderBytes).toString("hex")
    let beat = 0
    const write = (statement: string, expected: string, body: string) =>
      Effect.map(
        ask("hold the seat", statement, [log, Buffer.from(expected), Buffer.from(body)]),
        (rows) => rows.length > 0
      )
    const read = Effect.map(ask("read the seat", statements.readSeat, [log]), ([row]) =>
      row === undefined ? Seat.absent : Buffer.from(Rows.bytesOf(row.body)).toString()
    )
    return {
      take: Effect.fnUntraced(function* (inspect) {
        let watch = Seat.unwatched
        const poll = Effect.gen(function* () {
          const body = yield* read
          const observation = Seat.observe(watch, { body, self, nowMillis: now() })
          yield* inspect(observation)
          watch = observation.watch
          if (!observation.mayClaim) return false
          return yield* write(statements.claimSeat, body, Seat.bodyOf(self, beat++))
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
          isHeld = yield* Effect.orElseSucceed(write(statements.keepSeat, self, body), () => true)
        }
      }),
      leave: (notice) =>
        Effect.ignore(write(statements.keepSeat, self, Seat.bodyOf(self, "free", notice)))
    }
  })
