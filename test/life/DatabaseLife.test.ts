/** Like `Life.test.ts`, for a node that keeps its log in PostgreSQL. */
import { expect } from "@effect/vitest"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import { it } from "../support/DatabaseService.ts"
import * as Life from "./Life.ts"

it("a node on a database agrees with a sorted map throughout its life", function* () {
  const databaseUrl = (yield* Postgres.startAlone).primary.url
  expect(yield* Life.run({ seed: 9, databaseUrl }), "the size was checked").toBeGreaterThan(0)
})
