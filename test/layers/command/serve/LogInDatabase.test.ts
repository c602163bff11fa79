/** SPEC §25: the flags of `serve --database` reach the takeover. */
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { it } from "../../../support/DatabaseService.ts"

it("`--require-intact-log` creates no log, even in a database that has the tables", function* () {
  const { primary } = yield* Postgres.startAlone
  const firstWords = (...flags: ReadonlyArray<string>) =>
    CommandInProcess.start([
      "serve",
      "--database",
      primary.url,
      "--listen",
      "127.0.0.1:0",
      ...flags
    ]).pipe(
      Effect.flatMap(({ lines }) => lines(1)),
      Effect.match({ onSuccess: String, onFailure: ({ reason }) => reason }),
      Effect.scoped
    )
  expect(yield* firstWords()).toContain('"ready":true')
  expect(yield* firstWords("--database-log", "typo", "--require-intact-log")).toContain(
    "SharedLogMissing"
  )
})
