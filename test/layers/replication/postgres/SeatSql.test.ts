/** The seat on a real PostgreSQL (SPEC §25). */
import * as PgClient from "@effect/sql-pg/PgClient"
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import * as Seat from "../../../../src/domain/replication/postgres/Seat.ts"
import * as SeatSql from "../../../../src/layers/replication/postgres/SeatSql.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"
import { SeatStore } from "../../../../src/services/replication/SeatStore.ts"
import { durable, keepsSeatsSeparate, prompt } from "../../../contracts/SeatStore.ts"
import { it } from "../../../support/DatabaseService.ts"

const on = ({ url }: Postgres.Server, log: string) =>
  Effect.provide(
    Layer.provide(
      Layer.merge(SeatSql.layer(log), SharedLogSql.layer({ log })),
      PgClient.layer({ url: Redacted.make(url) })
    )
  )

it("the seat keeps its contract, is not read from a replica, and waits for a standby only with a record", function* () {
  const { primary, standby } = yield* Postgres.startPair("synchronous")
  yield* primary.query("ALTER SYSTEM SET synchronous_commit = 'remote_apply'")
  yield* primary.crash
  for (const [title, check] of Object.entries(durable)) yield* check.pipe(on(primary, title))
  yield* keepsSeatsSeparate((log) => on(primary, log))
  const read = SeatStore.use((store) => Effect.flip(store.read))
  expect((yield* read.pipe(on(standby, "log"))).message).toContain("read-only")

  yield* standby.kill
  for (const [title, check] of Object.entries(prompt)) yield* check.pipe(on(primary, title))
  const record = SeatStore.use((store) =>
    Effect.flip(store.record({ expected: Seat.absent, body: "loss" }))
  )
  expect((yield* record.pipe(on(primary, "log")))._tag).toBe("SharedLogUnavailable")
})
