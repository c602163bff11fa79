/**
 * Lets a log's statements succeed under every default isolation level (SPEC §25).
 *
 * Above READ COMMITTED, a statement fails if the head changes while the statement waits for it. Steady
 * appends would then starve reads and takeovers. So a statement that has failed this way runs again in a
 * READ COMMITTED transaction. No setting outlasts that transaction, because a pooler would pass it on.
 * Proof: `test/layers/replication/postgres/ServerSettings.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Connection } from "effect/sql/SqlConnection"
import type { SqlError } from "effect/sql/SqlError"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

export type Send = (
  connection: Connection,
  statement: string,
  parameters: ReadonlyArray<unknown>
) => Effect.Effect<ReadonlyArray<Readonly<Record<string, unknown>>>, SqlError>

/** How long after a conflict a statement starts with the transaction. The server logs each conflict. */
const contendedMillis = 10_000
/** How long a process that is paused or cut off may keep the head locked. */
const idleMillisMax = 2_500

/** Builds a function that sends each statement in a READ COMMITTED transaction. */
export function readCommitted(answerMillis: number): Send {
  // The server ends an abandoned transaction before the statement's retry needs the lock.
  const idleMillis = Math.min(Math.ceil(answerMillis / 2), idleMillisMax)
  return (connection, statement, parameters) => {
    const run = (command: string) => connection.execute(command, [], undefined)
    return run("BEGIN ISOLATION LEVEL READ COMMITTED").pipe(
      Effect.andThen(() => run(`SET LOCAL idle_in_transaction_session_timeout = ${idleMillis}`)),
      Effect.andThen(() => connection.execute(statement, parameters, undefined)),
      Effect.tap(() => run("COMMIT")),
      Effect.onError(() => Effect.ignore(RunningClock.timeoutOption(run("ROLLBACK"), answerMillis)))
    )
  }
}

/** Builds the function that sends and commits the statements of one log. */
export function make(answerMillis: number): Send {
  const contendedUntil = new Map<string, number>()
  const inTransaction = readCommitted(answerMillis)
  return (connection, statement, parameters) =>
    Effect.flatMap(RunningClock.nowMillis, (nowMillis) => {
      if (nowMillis < (contendedUntil.get(statement) ?? nowMillis)) {
        return inTransaction(connection, statement, parameters)
      }
      return Effect.catch(connection.execute(statement, parameters, undefined), (error) => {
        if (error.reason._tag !== "SerializationError") return Effect.fail(error)
        contendedUntil.set(statement, nowMillis + contendedMillis)
        return inTransaction(connection, statement, parameters)
      })
    })
}
