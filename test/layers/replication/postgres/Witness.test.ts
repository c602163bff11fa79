/** A process notices that its database has lost an entry which it saw in an earlier turn (SPEC §25). */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as SharedNode from "../../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { newHead } from "../../../../src/layers/replication/postgres/Rules.ts"
import * as SharedLogMemory from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import * as Witness from "../../../../src/layers/replication/postgres/Witness.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { put } from "../../../support/NodeCalls.ts"

const quiet = Layer.succeed(References.MinimumLogLevel, "None")

const setUp = Effect.gen(function* () {
  const database = new MemoryDatabase()
  const shared = yield* Effect.provide(SharedLog, SharedLogMemory.layer({ database, log: "log" }))
  const witness = Witness.make(shared, newHead.last)
  const write = (log: SharedLog["Service"], settings = {}) =>
    Effect.provide(
      put("a", "1"),
      Layer.provide(SharedNode.layerKv({ settings }), [Layer.succeed(SharedLog, log), kek(), quiet])
    )
  yield* write(shared)
  return { database, shared, witness, write }
})

it.live(
  "a node appends nothing to a log that has lost an entry of the process's earlier node",
  () =>
    Effect.gen(function* () {
      const { database, witness, write } = yield* setUp
      const early = database.moment()
      yield* write(witness.log)
      yield* write(witness.log)
      database.returnTo(early)
      const { last } = database.read("log").head
      expect((yield* Effect.flip(write(witness.log))).message).toContain("lost committed data")
      expect(database.read("log").head.last).toEqual(last)
    })
)

it.live(
  "a standby notices a loss, even if another process has written the same indexes again",
  () =>
    Effect.gen(function* () {
      const { database, shared, witness, write } = yield* setUp
      const early = database.moment()
      yield* write(shared)
      yield* witness.learn(database.read("log").head.last)
      const seen = witness.seen()
      database.returnTo(early)
      yield* Effect.andThen(write(shared), write(shared))
      expect((yield* Effect.flip(witness.check))._tag).toBe("SharedLogRolledBack")
      expect(witness.seen()).toEqual(seen)
    })
)

it.live("a standby follows a log that was trimmed past the entry that it saw", () =>
  Effect.gen(function* () {
    const { database, shared, witness, write } = yield* setUp
    yield* witness.learn(database.read("log").head.last)
    while (database.read("log").head.trimmed.index <= witness.seen().index)
      yield* write(shared, { compactionEntries: 1, compactionTailEntries: 0 })
    yield* Effect.andThen(witness.check, witness.learn(database.read("log").head.last))
    expect(witness.seen()).toEqual(database.read("log").head.last)
  })
)
