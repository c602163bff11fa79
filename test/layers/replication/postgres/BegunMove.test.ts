/** SPEC §25: what the audit learns about a move of the log that has not finished. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { GroupId, LogIndex } from "../../../../src/domain/Ids.ts"
import { SharedLogUnavailable } from "../../../../src/domain/replication/postgres/Errors.ts"
import { MovableLog } from "../../../../src/layers/replication/postgres/MovableLog.ts"
import { moving, SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { LocalStore } from "../../../../src/services/storage/LocalStore.ts"
import { start } from "../../../support/Fibers.ts"

const databases = {
  "has the move's rows": Effect.succeed(new Map([[moving, Buffer.of(1)]])),
  "is empty": Effect.succeed(new Map()),
  "is down": Effect.fail(new SharedLogUnavailable({ log: "log", operation: "read", cause: "down" }))
}

const contentsOf = (
  log: MovableLog,
  firstNote: "missing" | "present" | "damaged",
  database: keyof typeof databases
) => {
  let note = firstNote
  const store: Partial<LocalStore["Service"]> = {
    readNote: () => {
      if (note === "damaged") throw new Error("damaged")
      return note === "present" ? Buffer.of(1) : undefined
    },
    writeNote: () =>
      Effect.sync(() => {
        note = "present"
      })
  }
  return log.makeLead.pipe(
    Effect.flatMap(({ contents }) =>
      contents({ through: 1 as LogIndex, visit: () => Effect.void })
    ),
    Effect.provide([
      Layer.succeed(LocalStore, store as LocalStore["Service"]),
      Layer.succeed(SharedLog, { records: databases[database] } as never)
    ])
  )
}

it.effect.each([
  ["missing", "is empty", undefined],
  ["missing", "is down", undefined],
  ["missing", "has the move's rows", "unfinished"],
  ["present", "has the move's rows", "unfinished"],
  ["present", "is empty", "abandoned"],
  ["present", "is down", "unanswered"],
  ["damaged", "is down", "unanswered"]
] as const)("if the note is %s and the database %s, the move is %s", ([note, database, move]) =>
  Effect.gen(function* () {
    expect(yield* contentsOf(new MovableLog(0 as GroupId), note, database)).toBe(move)
  })
)

it.effect(
  "the audit waits for a move that is switching to the database, and then reads there",
  () =>
    Effect.gen(function* () {
      const log = new MovableLog(0 as GroupId)
      const contents = { firstIndex: 1, snapshot: undefined, leftoverPieceCount: 0 }
      const lead = { contents: () => Effect.succeed(contents) }
      const leave = Effect.sync(() => log.leave({ lead } as never))
      yield* start(log.betweenCommits(Effect.delay(leave, "1 second")))
      const audit = contentsOf(log, "present", "is empty")
      const during = yield* start(audit)
      yield* TestClock.adjust("1 second")
      expect([yield* Fiber.join(during), yield* audit]).toEqual([contents, contents])
    })
)
