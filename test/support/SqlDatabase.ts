/** A set of `SharedLog` tables in a real PostgreSQL server, with the faults that tests inject. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as SqlClient from "effect/sql/SqlClient"
import * as SharedLogSql from "../../src/layers/replication/postgres/SharedLogSql.ts"
import { SharedLog } from "../../src/services/replication/SharedLog.ts"
import type { Database } from "../contracts/SharedLogWriter.ts"
import * as FaultySql from "./FaultySql.ts"

const tables = ["log", "entry", "record", "piece"]

/** `change` rewrites the statements, to plant a bug. */
export const make = (
  client: SqlClient.SqlClient,
  tablePrefix: string,
  change: FaultySql.Faults["change"] = (statement) => statement
): Database => {
  const faults = new FaultySql.Faults()
  faults.change = change
  const sql = FaultySql.layer(client, faults)
  const run = (statements: ReadonlyArray<string>) =>
    client
      .withTransaction(
        Effect.forEach(statements, (statement) => client.unsafe(statement), { discard: true })
      )
      .pipe(Effect.orDie)
  let moments = 0
  return {
    open: (log) => {
      const options: SharedLogSql.Options = {
        log,
        tablePrefix,
        patience: "100 millis",
        lookAgain: { min: "5 millis", max: "50 millis" }
      }
      return Layer.build(Layer.provide(SharedLogSql.layer(options), sql)).pipe(
        // The time-out above is shorter than in production, so opening may need several attempts.
        Effect.retry({ times: 20 }),
        Effect.orDie,
        Effect.map((context) => Context.get(context, SharedLog))
      )
    },
    loseAnswer: Effect.sync(() => {
      faults.nextWrite = "answerLost"
    }),
    loseWrite: Effect.sync(() => {
      faults.nextWrite = "writeLost"
    }),
    loseNothing: Effect.sync(() => {
      faults.nextWrite = undefined
    }),
    fallSilent: Effect.sync(() => {
      faults.isSilent = true
      return Effect.sync(() => {
        faults.isSilent = false
      })
    }),
    moment: Effect.suspend(() => {
      const backupPrefix = `${tablePrefix}_moment${moments++}`
      const backUp = tables.map(
        (table) => `CREATE TABLE ${backupPrefix}_${table} AS TABLE ${tablePrefix}_${table}`
      )
      const restore = tables.flatMap((table) => [
        `DELETE FROM ${tablePrefix}_${table}`,
        `INSERT INTO ${tablePrefix}_${table} SELECT * FROM ${backupPrefix}_${table}`
      ])
      return Effect.as(run(backUp), run(restore))
    })
  }
}
