/** SPEC §25: a moved log counts as scrubbed only as far as both the database and its old file are. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as MovedDirectory from "../../../../src/layers/replication/postgres/MovedDirectory.ts"
import { DataDirectory } from "../../../../src/services/storage/DataDirectory.ts"
import type { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"

const scrubbedAt = (index: number | undefined) =>
  ({ writtenAnew: () => index, reader: { lastIndex: () => 10 } }) as RaftLogStore["Service"]

it.effect.each([
  { database: 20, file: undefined, both: undefined },
  { database: undefined, file: 11, both: undefined },
  { database: 20, file: 10, both: 10 },
  { database: 5, file: 10, both: 5 },
  // This file has never held an entry.
  { database: 20, file: 11, both: 20 }
])(
  "scrubs of the database at $database and of the old file at $file count as a scrub at $both",
  ({ both, database, file }) =>
    Effect.gen(function* () {
      const { writtenAnew } = yield* MovedDirectory.scrubOf(scrubbedAt(database), scrubbedAt(file))
      expect(writtenAnew()).toBe(both)
    }).pipe(Effect.provideService(DataDirectory, { path: "unused" } as DataDirectory["Service"]))
)
