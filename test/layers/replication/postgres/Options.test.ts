/** `SharedLogSql` rejects a bad option by its name, before it uses the database. */
import { assert, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SqlClient } from "effect/sql/SqlClient"
import { check } from "../../../../src/layers/replication/postgres/Options.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"

const badValues = {
  log: [undefined, "", "a\0", "a\ud83d", "a".repeat(10_000), 1],
  tablePrefix: ["", "Upper", "a; b", null],
  answerWithin: [0, "soon", null],
  patience: [-1, Number.NaN, "5 minuts"],
  connections: [-1, 1.5, "4", 1_001],
  lookAgain: [null, { min: 1 }, { min: -1, max: 1 }]
}

for (const [name, values] of Object.entries(badValues)) {
  it.effect(
    `SharedLogSql refuses an invalid value of the option ${name}, with an error that names the option`,
    () =>
      Effect.forEach(values, (value) =>
        Layer.build(SharedLogSql.layer({ log: "log", [name]: value })).pipe(
          Effect.provideService(SqlClient, {} as SqlClient),
          Effect.sandbox,
          Effect.flip,
          Effect.map((cause) => assert.include(String(Cause.squash(cause)), `the setting ${name}`))
        )
      )
  )
}

it.effect("by default, SharedLogSql retries for five minutes and uses four connections", () =>
  Effect.map(check({ log: "log" }), (settings) =>
    assert.containsSubset(settings, { patienceMillis: 300_000, connections: 4 })
  )
)

it.effect("SharedLogSql refuses a misspelt `tablePrefix`, which would begin a second store", () =>
  Effect.map(Effect.flip(check({ log: "log", table_prefix: "app_" } as never)), ({ setting }) =>
    assert.strictEqual(setting, "tablePrefix")
  )
)
