/** The seat in memory behaves as in PostgreSQL. */
import { it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { MemoryDatabase } from "../../../src/layers/database-log/MemoryDatabase.ts"
import * as SeatMemory from "../../../src/layers/database-log/SeatMemory.ts"
import * as SharedLogMemory from "../../../src/layers/database-log/SharedLogMemory.ts"
import { durable, prompt } from "../../contracts/SeatStore.ts"

for (const [title, check] of Object.entries({ ...prompt, ...durable })) {
  it.live(title, () => {
    const options = { database: new MemoryDatabase(), log: "log" }
    return Effect.provide(check, [SeatMemory.layer(options), SharedLogMemory.layer(options)])
  })
}
