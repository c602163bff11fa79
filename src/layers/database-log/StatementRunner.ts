/**
 * Runs the statements of `SharedLogSql` outside the caller's transaction, with a deadline and retries.
 *
 * Every statement is safe to retry. A commit waits for PostgreSQL's synchronous standby. If that wait is
 * cancelled, the statement is retried as if its response had been lost.
 * Proof: `test/layers/database-log/Standby.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Predicate from "effect/Predicate"
import type { Connection } from "effect/sql/SqlConnection"
import type { SqlError } from "effect/sql/SqlError"
import { SharedLogUnavailable } from "../../domain/database-log/Errors.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as CancelledCommits from "./CancelledCommits.ts"
import type { Pool, Problem } from "./Pool.ts"
import { retry } from "./Retry.ts"
import { needsStandby, type Statements } from "./Statements.ts"

export interface Options {
  readonly log: string
  readonly pool: Pool
  readonly statements: Statements
  /** The time limit for getting a connection. The statement then gets the same amount of time to respond. */
  readonly answerMillis: number
  /** The time limit for all attempts together. */
  readonly patienceMillis: number
}

/** A result row, by column name. */
export type Row = Readonly<Record<string, unknown>>

/** Runs a statement. `operation` describes the statement in error messages. */
export type Ask = (
  operation: string,
  statement: string,
  parameters?: ReadonlyArray<unknown>
) => Effect.Effect<ReadonlyArray<Row>, SharedLogUnavailable>

class NoAnswer extends ReadableError.Tagged("NoAnswer")<{ readonly message: string }> {}

type Failure = SqlError | NoAnswer
type Answer = Effect.Effect<ReadonlyArray<Row>, Failure>

export const make =
  (options: Options): Ask =>
  (operation, statement, parameters = []) => {
    const { log, patienceMillis, pool } = options
    const unavailable = (error: Failure) => {
      const cause = error._tag === "NoAnswer" ? error : (error.reason.cause ?? error)
      return new SharedLogUnavailable({ log, operation, cause })
    }
    const attempt = Effect.tapError(
      withConnection(options, (connection) => execute(options, connection, statement, parameters)),
      (error) => {
        // Log the error here instead of leaving that to the caller. Retries can last for minutes, and a
        // background compaction has no caller.
        if (error._tag !== "NoAnswer" && error.reason._tag === "AuthorizationError") {
          return logOnce(pool, "privilege", `cannot ${operation}: ${privilegeWarning}`)
        }
        if (isPermanent(error)) return Effect.void
        return logOnce(pool, "outage", `${unavailable(error).message}; retrying`)
      }
    )
    return Effect.mapError(
      retry(attempt, patienceMillis, (error) => !isPermanent(error)),
      unavailable
    )
  }

/**
 * Runs `use` on a pooled connection, with a time limit. `use` runs in a separate fiber, so after a time-out
 * the caller returns at once and does not wait for the driver to cancel the statement.
 */
const withConnection = (
  { answerMillis, pool }: Options,
  use: (connection: Connection) => Answer
): Answer =>
  Effect.flatMap(RunningClock.now, (now) => {
    let sentAtMillis: number | undefined
    const work = Effect.flatMap(pool.reserve, (connection) => {
      sentAtMillis = now()
      return use(connection)
    })
    const wait = (answer: Answer, duration: number): Answer =>
      RunningClock.timeoutOrElse(answer, {
        duration,
        orElse: () => {
          if (sentAtMillis === undefined) {
            return noAnswer(`no connection within ${answerMillis} ms: ${pool.shortage}`)
          }
          // The statement gets the full time limit, counted from when it was sent. If the limit also covered
          // the wait for a connection, a busy pool would cause every statement to be cancelled midway.
          const remainingMillis = sentAtMillis + answerMillis - now()
          return remainingMillis >= 1
            ? wait(answer, remainingMillis)
            : noAnswer(`no answer within ${answerMillis} ms`)
        }
      })
    return Effect.acquireUseRelease(
      Effect.forkDetach(Effect.interruptible(Effect.scoped(work))),
      (fiber) => wait(Fiber.join(fiber), answerMillis),
      (fiber) => Effect.sync(() => fiber.interruptUnsafe())
    )
  })

const execute = Effect.fnUntraced(function* (
  { log, pool, statements }: Options,
  connection: Connection,
  statement: string,
  parameters: ReadonlyArray<unknown>
): Effect.fn.Return<ReadonlyArray<Row>, Failure> {
  if (!needsStandby(statement)) return yield* connection.execute(statement, parameters, undefined)
  const warnings = yield* CancelledCommits.observe(connection, isPermanent)
  const countBefore = warnings?.cancelledWaits
  const rows = yield* connection.execute(statement, parameters, undefined)
  if (warnings === undefined) {
    yield* logOnce(pool, "driver", driverWarning)
    yield* connection.execute(statements.confirm, [log, 0], undefined)
  } else if (warnings.cancelledWaits !== countBefore) {
    // The standby may not have this commit, so fail as if the response had been lost. The statement is then
    // retried, and the retry ends with a commit that waits for the standby again.
    return yield* noAnswer("the wait for the synchronous standby was cancelled")
  }
  pool.loggedProblems.delete("outage")
  return rows
})

const driverWarning =
  "SharedLogSql cannot see PostgreSQL's warnings through this SqlClient, so it confirms each write with an extra commit. Without the warnings, it cannot tell whether a commit stopped waiting before the standby had the data. To stop a commit that is waiting for the standby, use pg_terminate_backend, never pg_cancel_backend"

const privilegeWarning =
  "the database role lacks a privilege; grant SELECT, INSERT, UPDATE and DELETE on the tables that SharedLogSql uses"

const noAnswer = (message: string) => Effect.fail(new NoAnswer({ message }))

function logOnce({ loggedProblems }: Pool, problem: Problem, message: string) {
  if (loggedProblems.has(problem)) return Effect.void
  loggedProblems.add(problem)
  return Effect.logWarning(message)
}

const permanentReasons: ReadonlySet<string> = new Set<SqlError["reason"]["_tag"]>([
  "AuthenticationError",
  "AuthorizationError",
  "SqlSyntaxError",
  "UniqueViolation",
  "ConstraintError"
])

/** SQLSTATE classes: unsupported feature, invalid data, unknown database, unknown schema. */
const permanentCodes = /^(0A|22|3D|3F)/

function isPermanent(error: Failure): boolean {
  if (error._tag === "NoAnswer") return false
  const { _tag, cause } = error.reason
  if (permanentReasons.has(_tag)) return true
  return Predicate.hasProperty(cause, "code") && permanentCodes.test(String(cause.code))
}
