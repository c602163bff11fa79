/**
 * `SeatStore` on PostgreSQL (SPEC §25).
 *
 * The seat has its own connection, so that busy or slow commits do not make its holder look dead.
 * Proof: `test/layers/replication/postgres/SeatSql.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import type { SqlClient } from "effect/sql/SqlClient"
import * as Seat from "../../../domain/replication/postgres/Seat.ts"
import { SeatStore, type Write } from "../../../services/replication/SeatStore.ts"
import { defaultTablePrefix } from "./Options.ts"
import * as Pool from "./Pool.ts"
import * as Rows from "./Rows.ts"
import * as SeatTurn from "./SeatTurn.ts"
import * as StatementRunner from "./StatementRunner.ts"
import * as Statements from "./Statements.ts"

const answerMillis = 2_000

export const layer = (log: string): Layer.Layer<SeatStore, never, SqlClient> =>
  Layer.effect(SeatStore, open(log))

/** Returns a single turn, for a process that runs no `Takeover`. */
export const make = (log: string): Effect.Effect<SeatTurn.Turn, never, Scope.Scope | SqlClient> =>
  Effect.provideServiceEffect(SeatTurn.make, SeatStore, open(log))

const open = Effect.fnUntraced(function* (log: string) {
  const statements = Statements.make(defaultTablePrefix)
  const pool = yield* Pool.acquire(1)
  const ask = StatementRunner.make({ log, pool, statements, answerMillis, patienceMillis: 0 })
  const write =
    (statement: string): Write =>
    ({ body, expected }) =>
      Effect.map(
        ask("hold the seat", statement, [log, Buffer.from(expected), Buffer.from(body)]),
        (rows) => rows.length > 0
      )
  return SeatStore.of({
    read: Effect.map(ask("read the seat", statements.readSeat, [log]), ([row]) =>
      row === undefined ? Seat.absent : Buffer.from(Rows.bytesOf(row.body)).toString()
    ),
    claim: write(statements.claimSeat),
    keep: write(statements.keepSeat),
    record: write(statements.recordInSeat)
  })
})
