/** Runs the `SharedLog` contract against the memory layer. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type { Term } from "../../../../src/domain/Ids.ts"
import * as Position from "../../../../src/domain/replication/raft/Position.ts"
import { MemoryDatabase } from "../../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { cases, describeSharedLog } from "../../../contracts/SharedLog.ts"
import { runModel } from "../../../contracts/SharedLogModel.ts"
import type { Database } from "../../../contracts/SharedLogWriter.ts"
import { logBugs } from "./PlantedBugs.ts"

const make = Effect.sync((): Database => {
  const database = new MemoryDatabase()
  const doing = (body: () => void) => Effect.sync(body)
  return {
    open: (log) =>
      Effect.map(Layer.build(SharedLogMemory.layer({ database, log })), (context) =>
        Context.get(context, SharedLog)
      ),
    loseAnswer: doing(() => {
      database.nextWriteFault = "answerLost"
    }),
    loseWrite: doing(() => {
      database.nextWriteFault = "writeLost"
    }),
    loseNothing: doing(() => {
      database.nextWriteFault = undefined
    }),
    fallSilent: Effect.sync(() => {
      database.fallSilent()
      return doing(() => database.answerAgain())
    }),
    moment: Effect.sync(() => {
      const moment = database.moment()
      return doing(() => database.returnTo(moment))
    })
  }
})

describeSharedLog("in memory", make)

describe("SharedLog in memory", () => {
  it.live(
    "behaves like a simple reference model in random sequences of operations, for 400 seeds",
    () =>
      Effect.gen(function* () {
        for (let seed = 100; seed < 500; seed++) {
          const counts = yield* runModel(yield* make, { seed, steps: 150 }).pipe(
            Effect.onError(() => Effect.logError(`the model differs with seed ${seed}`))
          )
          assert.isObject(counts)
        }
      }).pipe(Effect.scoped)
  )
})

describe("the contract tests of SharedLog catch a planted bug that breaks this rule:", () => {
  for (const { noticedBy, plant, rule } of logBugs) {
    it.live(rule, () =>
      Effect.gen(function* () {
        const database = yield* make
        const planted = {
          ...database,
          open: (log: string) => Effect.map(database.open(log), plant)
        }
        const exit = yield* Effect.exit(Effect.scoped(cases[noticedBy]!(planted)))
        assert.isTrue(Exit.isFailure(exit), `"${noticedBy}" passes with it`)
      })
    )
  }

  it.live(
    "a new leader raises the term by a random step, so that no term is reused after a database rollback",
    () =>
      Effect.gen(function* () {
        const termAfter = (newest: Term) => Position.nextTerm(newest)
        const runs = Array.from({ length: 100 }, (_, seed) =>
          Effect.flatMap(make, (database) => runModel(database, { seed, steps: 150, termAfter }))
        )
        const exits = yield* Effect.forEach(runs, (run) => Effect.exit(Effect.scoped(run)))
        assert.isTrue(exits.some(Exit.isFailure), "a reader goes on in another history")
      })
  )
})
