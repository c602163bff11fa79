/**
 * A client for a real PostgreSQL server that can lose writes and responses, like a broken network. A test
 * can also rewrite its statements to plant a bug.
 */
import * as PgClient from "@effect/sql-pg/PgClient"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Reactivity from "effect/reactivity/Reactivity"
import * as SqlClient from "effect/sql/SqlClient"
import type { Connection } from "effect/sql/SqlConnection"
import { ConnectionError, SqlError } from "effect/sql/SqlError"

const lost = new SqlError({ reason: new ConnectionError({ cause: new Error("lost by the test") }) })

const isWrite = (statement: string): boolean => /\b(INSERT|UPDATE|DELETE)\b/.test(statement)

export class Faults {
  /** The fault for the next write: it is applied but its response is lost, or it is not applied at all. */
  nextWrite: "answerLost" | "writeLost" | undefined = undefined
  /** While true, every statement fails without reaching the database. */
  isSilent = false
  /** Rewrites each statement before it is sent. */
  change: (statement: string) => string = (statement) => statement

  through(connection: Connection): Connection {
    return {
      ...connection,
      execute: (statement, parameters, transform) =>
        Effect.suspend(() => {
          if (this.isSilent) return Effect.fail(lost)
          const run = connection.execute(this.change(statement), parameters, transform)
          if (!isWrite(statement)) return run
          const fault = this.nextWrite
          this.nextWrite = undefined
          if (fault === "writeLost") return Effect.fail(lost)
          return fault === "answerLost" ? Effect.andThen(run, Effect.fail(lost)) : run
        })
    }
  }
}

/** Connects to the server at `url` with these session settings. */
export const connect = (url: string, settings: Readonly<Record<string, string>> = {}) =>
  PgClient.make({
    url: Redacted.make(url),
    maxConnections: 8,
    startupOptions: Object.entries(settings)
      .map(([name, value]) => `-c ${name}=${value}`)
      .join(" ")
  }).pipe(Effect.provide(Reactivity.layer))

/** Provides the connections of `client` to one simulated process, with that process's faults. */
export const layer = (
  client: SqlClient.SqlClient,
  faults: Faults
): Layer.Layer<SqlClient.SqlClient> =>
  Layer.effect(
    SqlClient.SqlClient,
    SqlClient.make({
      acquirer: Effect.map(client.reserve, (connection) => faults.through(connection)),
      compiler: PgClient.makeCompiler(),
      driver: "pg",
      spanAttributes: []
    })
  ).pipe(Layer.provide(Reactivity.layer))
