/** A set of tables for `SharedLog` in a real PostgreSQL, and what tests do to it. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as SqlClient from "effect/sql/SqlClient"
import * as SharedLogSql from "../../src/layers/database-log/SharedLogSql.ts"
import { SharedLog } from "../../src/services/database-log/SharedLog.ts"
import type { Database } from "../contracts/SharedLogWriter.ts"
import * as FaultySql from "./FaultySql.ts"

const tables = ["log", "entry", "record", "piece"]

/** `change`: a bug that is planted in its statements. */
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
      .withTransaction(Effect.forEach(statements, (each) => client.unsafe(each), { discard: true }))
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
        // It is less patient than a program is.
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
      const kept = `${tablePrefix}_moment${moments++}`
      const keep = tables.map(
        (table) => `CREATE TABLE ${kept}_${table} AS TABLE ${tablePrefix}_${table}`
      )
      const back = tables.flatMap((table) => [
        `DELETE FROM ${tablePrefix}_${table}`,
        `INSERT INTO ${tablePrefix}_${table} SELECT * FROM ${kept}_${table}`
      ])
      return Effect.as(run(keep), run(back))
    })
  }
}
