/** The seat in memory behaves as in PostgreSQL. */
import { it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { MemoryDatabase } from "../../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { durable, keepsSeatsSeparate, prompt } from "../../../contracts/SeatStore.ts"
import * as SeatMemory from "./SeatMemory.ts"

const on = (database: MemoryDatabase, log: string) =>
  Effect.provide([SeatMemory.layer({ database, log }), SharedLogMemory.layer({ database, log })])

for (const [title, check] of Object.entries({ ...prompt, ...durable })) {
  it.live(title, () => check.pipe(on(new MemoryDatabase(), "log")))
}

it.live("each log has a seat of its own", () => {
  const database = new MemoryDatabase()
  return keepsSeatsSeparate((log) => on(database, log))
})
