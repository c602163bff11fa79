/**
 * Runs the statements of `SharedLogSql` outside the caller's transaction, with a deadline and retries.
 *
 * Every statement is safe to retry. A commit waits for PostgreSQL's synchronous standby. If that wait is
 * cancelled, the statement is retried as if its response had been lost.
 * Proof: `test/layers/replication/postgres/Standby.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import type { Connection } from "effect/sql/SqlConnection"
import type { SqlError } from "effect/sql/SqlError"
import { SharedLogUnavailable } from "../../../domain/replication/postgres/Errors.ts"
import * as CancelledCommits from "./CancelledCommits.ts"
import * as Isolation from "./Isolation.ts"
import type { Pool } from "./Pool.ts"
import * as ReadOnlyServer from "./ReadOnlyServer.ts"
import { retry } from "./Retry.ts"
import * as StatementDeadline from "./StatementDeadline.ts"
import { needsStandby, type Statements } from "./Statements.ts"

export interface Options {
  readonly log: string
  readonly pool: Pool
  readonly statements: Statements
  /** The time limit for getting a connection, and then for the database's silence (`StatementDeadline`). */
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

type Failure = SqlError | StatementDeadline.NoAnswer

const bytesOf = (parameter: unknown): number => {
  if (parameter instanceof Uint8Array) return parameter.length
  return Array.isArray(parameter) ? parameter.reduce((sum, one) => sum + bytesOf(one), 0) : 0
}

export const make = (options: Options): Ask => {
  const { answerMillis, log, patienceMillis, pool } = options
  const send = Isolation.make(answerMillis)
  const withConnection = StatementDeadline.make(pool, answerMillis)
  return (operation, statement, parameters = []) => {
    const unavailable = (error: Failure) => {
      const cause = error._tag === "NoAnswer" ? error : (error.reason.cause ?? error)
      return new SharedLogUnavailable({ log, operation, cause })
    }
    const attempt = withConnection(bytesOf(parameters), (connection) =>
      Effect.tapError(execute(options, send, connection, statement, parameters), (error) =>
        pool.isOwn && isReadOnly(error)
          ? ReadOnlyServer.leave(connection, answerMillis)
          : Effect.void
      )
    ).pipe(
      Effect.tap(pool.warnings.succeeded),
      // Log the error here instead of leaving that to the caller. A node retries even a permanent error for
      // minutes, and a background compaction has no caller.
      Effect.tapError((error) =>
        isExpected(options.statements, statement, error)
          ? Effect.void
          : pool.warnings.failed(unavailable(error), adviceOn(error))
      )
    )
    return Effect.mapError(
      retry(attempt, patienceMillis, (error) => !isPermanent(error)),
      unavailable
    )
  }
}

const execute = Effect.fnUntraced(function* (
  { log, pool, statements }: Options,
  send: Isolation.Send,
  connection: Connection,
  statement: string,
  parameters: ReadonlyArray<unknown>
): Effect.fn.Return<ReadonlyArray<Row>, Failure> {
  if (!needsStandby(statement)) return yield* send(connection, statement, parameters)
  const warnings = yield* CancelledCommits.observe(connection, isPermanent)
  const countBefore = warnings?.cancelledWaits
  const rows = yield* send(connection, statement, parameters)
  if (warnings === undefined) {
    yield* pool.warnings.once(driverWarning)
    yield* send(connection, statements.confirm, [log, 0])
  } else if (warnings.cancelledWaits !== countBefore) {
    // The standby may not have this commit, so fail as if the response had been lost. The statement is then
    // retried, and the retry ends with a commit that waits for the standby again.
    return yield* StatementDeadline.noAnswer("the wait for the synchronous standby was cancelled")
  }
  return rows
})

const driverWarning =
  "SharedLogSql cannot see PostgreSQL's warnings through this SqlClient, so it confirms each write with an extra commit. Without the warnings, it cannot tell whether a commit stopped waiting before the standby had the data. To stop a commit that is waiting for the standby, use pg_terminate_backend, never pg_cancel_backend"

function adviceOn(error: Failure): string {
  if (error._tag === "NoAnswer" || !isPermanent(error)) return "retrying"
  switch (error.reason._tag) {
    case "AuthenticationError":
      return "check the credentials, and `sslmode` in the URL. If the password changes, use --database-password-file, or pass `password` to a program's client as an Effect"
    case "AuthorizationError":
      return "the database role lacks a privilege. It needs access to the database and the schema, and SELECT, INSERT, UPDATE and DELETE on the tables that SharedLogSql uses"
    default:
      return "check the database and its tables"
  }
}

/** The SQLSTATEs with which a process fails if another process has just created the same table. */
const duplicateCodes = /^(23505|42P07|42710)$/

/** Whether the failure is a normal part of setting up the tables. A log works without the tuning. */
const isExpected = ({ create, tune }: Statements, statement: string, error: Failure): boolean =>
  (create.includes(statement) && duplicateCodes.test(codeOf(error))) ||
  (tune.includes(statement) && isPermanent(error))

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
  if (error._tag === "NoAnswer" || isReadOnly(error)) return false
  return permanentReasons.has(error.reason._tag) || permanentCodes.test(codeOf(error))
}

const isReadOnly = (error: Failure): boolean =>
  error._tag !== "NoAnswer" && ReadOnlyServer.isRefusal(error.reason.cause)

function codeOf(error: Failure): string {
  const cause = error._tag === "NoAnswer" ? undefined : error.reason.cause
  return Predicate.hasProperty(cause, "code") ? String(cause.code) : ""
}
