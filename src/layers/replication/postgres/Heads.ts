/**
 * Implements `nextHead` for `SharedLogSql` (SPEC §25). A log's head is a table row. It stores the log's
 * leader and the position of the last entry. A single read-only query fetches the heads of all open logs.
 *
 * Proof: `test/layers/replication/postgres/Cost.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { SharedLogUnavailable } from "../../../domain/replication/postgres/Errors.ts"
import { type Head, idleMillis } from "../../../services/replication/SharedLog.ts"
import type { Pool } from "./Pool.ts"
import * as Rows from "./Rows.ts"
import * as StatementRunner from "./StatementRunner.ts"

/** One query, and the logs that wait for its result. The query is cancelled if every log stops waiting. */
interface Round {
  readonly waiters: Set<{ readonly log: string }>
  readonly fiber: Fiber.Fiber<ReadonlyMap<unknown, StatementRunner.Row>, SharedLogUnavailable>
}

/** The unsent queries, by pool and options. More logs can be added to a query until it is sent. */
const openRounds = new WeakMap<Pool, Map<string, Round>>()

export function next(
  options: StatementRunner.Options & { readonly tablePrefix: string }
): Effect.Effect<Head, SharedLogUnavailable> {
  const { answerMillis, log, patienceMillis, pool, statements, tablePrefix } = options
  const key = `${tablePrefix} ${answerMillis} ${patienceMillis}`
  const rounds = openRounds.get(pool) ?? new Map<string, Round>()
  openRounds.set(pool, rounds)

  const query = Effect.fnUntraced(function* (waiters: Round["waiters"]) {
    yield* Effect.sleep(idleMillis)
    rounds.delete(key)
    const names = Array.from(waiters, (waiter) => waiter.log)
    const rows = yield* StatementRunner.make(options)("read the heads", statements.heads, [names])
    return new Map(rows.map((row) => [row.name, row]))
  })

  const enter = Effect.map(Effect.context<never>(), (context) => {
    const waiter = { log }
    const waiters = (rounds.get(key)?.waiters ?? new Set()).add(waiter)
    const round = rounds.get(key) ?? { waiters, fiber: Effect.runForkWith(context)(query(waiters)) }
    rounds.set(key, round)
    return { round, waiter }
  })

  return Effect.acquireUseRelease(
    enter,
    ({ round }) => Fiber.join(round.fiber),
    ({ round, waiter }) =>
      Effect.sync(() => {
        round.waiters.delete(waiter)
        if (round.waiters.size > 0) return
        if (rounds.get(key) === round) rounds.delete(key)
        round.fiber.interruptUnsafe()
      })
  ).pipe(
    Effect.map((rows) => Rows.storedOf(rows.get(log)).head),
    Effect.mapError(({ cause, operation }) => new SharedLogUnavailable({ log, operation, cause }))
  )
}
