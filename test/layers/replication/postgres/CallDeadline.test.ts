/** How long a node waits for its database, and which queries it sends while it is idle. */
import { assert, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import type { Connection } from "effect/sql/SqlConnection"
import * as TestClock from "effect/testing/TestClock"
import { Sealog } from "../../../../src/index.ts"
import * as SharedNode from "../../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { retry } from "../../../../src/layers/replication/postgres/Retry.ts"
import * as SharedLogMemory from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import * as StatementRunner from "../../../../src/layers/replication/postgres/StatementRunner.ts"
import * as Statements from "../../../../src/layers/replication/postgres/Statements.ts"
import { Warnings } from "../../../../src/layers/replication/postgres/Warnings.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import type { Log } from "../../../contracts/SharedLogWriter.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { get, put } from "../../../support/NodeCalls.ts"

const open = (database: MemoryDatabase, change = (log: Log) => log) =>
  SharedNode.layerKv({ settings: { compactionEntries: 20, compactionTailEntries: 5 } }).pipe(
    Layer.provide(Layer.effect(SharedLog, Effect.map(SharedLog, change))),
    Layer.provide([
      SharedLogMemory.layer({ database, log: "log" }),
      kek(),
      Layer.succeed(References.MinimumLogLevel, "None")
    ]),
    Layer.build
  )

/** Advances the test clock until the effect ends, and fails if that takes longer. */
const within = Effect.fnUntraced(function* <A, E>(seconds: number, effect: Effect.Effect<A, E>) {
  const fiber = yield* Effect.forkDetach(effect)
  for (let step = 0; step < 100 && fiber.pollUnsafe() === undefined; step++) {
    yield* TestClock.adjust(seconds * 10)
  }
  assert.isDefined(fiber.pollUnsafe(), `ends within ${seconds} s`)
  return yield* Fiber.join(fiber)
})

it.effect(
  "a node survives a database outage of almost five minutes, and stops during a longer one",
  () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const onNode = Effect.provideContext(yield* open(database))
      database.fallSilent()
      yield* within(60, Effect.flip(onNode(put("a", "1"))))
      yield* TestClock.adjust("4 minutes")
      database.answerAgain()
      yield* within(5, onNode(put("a", "2")))
      assert.strictEqual(yield* onNode(get("a")), "2")
      database.fallSilent()
      const { message } = yield* within(330, Effect.flip(onNode(Sealog.halted)))
      assert.include(message, "cannot use the database")
    })
)

for (const call of ["append", "trim", "saveSnapshot", "confirm"] as const) {
  it.effect(`a node still closes if its database call SharedLog.${call} never returns`, () =>
    Effect.gen(function* () {
      const stuck = yield* Deferred.make<void>()
      const hang = () => Effect.andThen(Deferred.succeed(stuck, undefined), Effect.never)
      const scope = yield* Scope.make()
      const shared = {}
      const node = yield* Scope.provide(
        open(new MemoryDatabase(), (log) => Object.assign(shared, log)),
        scope
      )
      Object.assign(shared, { [call]: hang })
      const work = Effect.forever(Effect.andThen(put("a", "1"), get("a")))
      const caller = yield* Effect.forkChild(Effect.flip(Effect.provideContext(work, node)))
      yield* Deferred.await(stuck)
      yield* within(2, Scope.close(scope, Exit.void))
      assert.notInclude((yield* within(1, Fiber.join(caller))).message, "disk")
    })
  )
}

for (const commit of [1, 2]) {
  it.effect(
    `a node's start can be interrupted even if its write number ${commit} to the database never returns`,
    () =>
      Effect.gen(function* () {
        const stuck = yield* Deferred.make<void>()
        const hang = Effect.andThen(Deferred.succeed(stuck, undefined), Effect.never)
        const node = open(new MemoryDatabase(), (log) => ({
          ...log,
          append: (append) => (append.commit === commit ? hang : log.append(append))
        }))
        const start = yield* Effect.forkDetach(Effect.scoped(Effect.andThen(node, Effect.never)))
        yield* Deferred.await(stuck)
        yield* within(2, Fiber.interrupt(start))
      })
  )
}

it.effect(
  "an idle node stops when another node takes over its log, which it detects by polling `nextHead`, without a database commit",
  () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      let confirmCount = 0
      const node = yield* open(database, (log) => ({
        ...log,
        confirm: (lead, seen) => Effect.map(log.confirm(lead, seen), () => void confirmCount++)
      }))
      confirmCount = 0
      yield* TestClock.adjust("35 seconds")
      assert.strictEqual(confirmCount, 0)
      yield* open(database)
      const { reason } = yield* within(11, Effect.flip(Effect.provideContext(Sealog.halted, node)))
      assert.strictEqual(reason._tag, "SharedLogFenced")
    })
)

for (const hasBug of [false, true]) {
  it.effect(
    `if the database loses a committed entry, an idle node ${hasBug ? "misses the loss until its next read when a planted bug makes polling return stale data" : "detects the loss by polling, and stops"}`,
    () =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        let { head } = database.read("log")
        const node = yield* open(database, (log) =>
          hasBug ? { ...log, nextHead: Effect.map(log.nextHead, () => head) } : log
        )
        const moment = database.moment()
        yield* Effect.provideContext(put("a", "1"), node)
        head = database.read("log").head
        database.returnTo(moment)
        const halt = Effect.flip(Effect.provideContext(Sealog.halted, node))
        const outcome = yield* within(30, Effect.timeoutOption(halt, "20 seconds"))
        assert.strictEqual(outcome._tag, hasBug ? "None" : "Some")
        // A read never relies on the plain head.
        assert.strictEqual(
          (yield* Effect.flip(Effect.provideContext(get("a"), node)))._tag,
          "NodeStopped"
        )
      })
  )
}

const block = (millis: number) =>
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, millis)

it.live(
  "an SQL statement does not time out just because the process was paused while it waited for the answer",
  () =>
    Effect.gen(function* () {
      // The answer is read after the timers that expired during the pause.
      const execute: Connection["execute"] = () =>
        Effect.suspend(() => {
          block(2_600)
          return Effect.delay(Effect.succeed([{ answer: 1 }]), 1)
        })
      const reserve = Effect.succeed({ execute } as Connection)
      const ask = StatementRunner.make({
        log: "log",
        pool: { reserve, shortage: "", warnings: new Warnings() },
        statements: Statements.make("sealog"),
        answerMillis: 2_500,
        patienceMillis: 0
      })
      assert.deepStrictEqual(yield* ask("read", "SELECT 1"), [{ answer: 1 }])
    })
)

it.live(
  "a failed database call is still retried if the process was paused for longer than the time limit for retries",
  () =>
    Effect.gen(function* () {
      let attemptCount = 0
      const call = Effect.suspend(() => {
        if (++attemptCount > 1) return Effect.void
        block(1_200)
        return Effect.fail("lost")
      })
      yield* retry(call, 1_100, () => true)
      assert.strictEqual(attemptCount, 2)
    })
)
