/**
 * A node whose log is in a database behaves like any other node, wherever it is opened next. Two such nodes
 * are never active at the same time.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { SharedLogFenced } from "../../../src/domain/replication/postgres/Errors.ts"
import { EncryptionAdmin, NodeStatus, Replica, Sealog, SessionId } from "../../../src/index.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import * as SharedNode from "../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { SharedLog } from "../../../src/services/replication/SharedLog.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { describeKvStore } from "../../contracts/KvStore.ts"
import { describeWatch } from "../../contracts/Watch.ts"
import * as CounterMachine from "../../support/CounterMachine.ts"
import { flip } from "../../support/FlippedRows.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const log = "orders"
const quiet = Layer.succeed(References.MinimumLogLevel, "None")

/** Each opening stands for a separate process. */
const openerOf =
  (database: MemoryDatabase, settings?: SharedNode.Options["settings"]) => (directory?: string) =>
    SharedNode.layerKv({ directory, settings, beginSealed: false }).pipe(
      Layer.provide([SharedLogMemory.layer({ database, log }), kek(), quiet])
    )

const fresh = Effect.suspend(() => Layer.build(openerOf(new MemoryDatabase())()))

describeKvStore(
  "KvStore on a log in a database",
  Effect.map(fresh, (node) => Context.get(node, KvStore))
)

describeWatch(
  "Watch on a log in a database",
  Effect.map(fresh, (node) => ({
    watch: Context.get(node, Watch),
    store: Context.get(node, KvStore)
  }))
)

/** Returns all bytes that are visible to anyone with access to the database. */
const seenIn = (database: MemoryDatabase): Buffer => {
  const { entries, head, records, snapshot } = database.read(log)
  const first = (head.trimmed.index + 1) as typeof head.last.index
  return Buffer.concat([
    ...entries.slice(first, head.last.index).map(({ data }) => data),
    ...records.values(),
    ...(snapshot?.pieces ?? [])
  ])
}

describe("a node whose log is in a database", () => {
  it.live("reads the writes of the earlier nodes that opened the same log", () =>
    Effect.gen(function* () {
      const open = openerOf(new MemoryDatabase())
      yield* Effect.provide(put("a", "1"), open())
      yield* Effect.provide(put("b", "2"), open())
      const found = Effect.all([get("a"), get("b")])
      assert.deepStrictEqual(yield* Effect.provide(found, open()), ["1", "2"])
    })
  )

  it.live.each([0, 30])(
    "does not compact the log while its local state is damaged, and rebuilds the state when reopened (%i earlier writes)",
    (count) =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        const directory = yield* temporaryDirectory
        const open = openerOf(database, { compactionEntries: 20, compactionTailEntries: 2 })
        const write = (times: number) => Effect.replicateEffect(put("other", ""), times)
        const stored = () => database.read(log).snapshot?.at.index ?? 0
        yield* Effect.gen(function* () {
          yield* Effect.all([put("a", "1"), write(count)])
          while (count > 0 && stored() === 0) yield* Effect.sleep(10)
        }).pipe(Effect.provide(open(directory)))
        yield* Effect.provide(flip("kv", "a", 0), Node.storesOffline({ directory }))
        yield* Effect.gen(function* () {
          const { appliedIndex } = yield* NodeStatus.status
          yield* write(30)
          const error = yield* Effect.flip(get("a"))
          assert.strictEqual(error._tag, "ValueCorrupted")
          for (const text of [error.message, (yield* NodeStatus.status).damage?.detail])
            assert.include(text, "restart the node, which rebuilds a damaged cache")
          assert.isAtMost(stored(), appliedIndex)
          assert.isAtMost(database.read(log).head.trimmed.index, stored())
        }).pipe(Effect.provide(open(directory)))
        assert.notInclude([...database.read(log).records.keys()], "note/damage")
        assert.strictEqual(yield* Effect.provide(get("a"), open(directory)), "1")
      })
  )

  it.live("stops when another process opens the log, and refuses reads and writes", () =>
    Effect.gen(function* () {
      const open = openerOf(new MemoryDatabase())
      const [first, second] = [yield* Layer.build(open()), yield* Layer.build(open())]
      yield* Effect.provideContext(put("a", "of the second"), second)
      const read = yield* Effect.flip(Effect.provideContext(get("a"), first))
      assert.strictEqual(read._tag, "NodeStopped")
      const halted = yield* Effect.flip(Effect.provideContext(Sealog.halted, first))
      assert.match(halted.message, /was opened elsewhere/)
      assert.strictEqual(halted.reason._tag, "SharedLogFenced")
      const written = yield* Effect.flip(Effect.provideContext(put("a", "of the first"), first))
      assert.strictEqual(written._tag, "NodeStopped")
      assert.strictEqual(yield* Effect.provideContext(get("a"), second), "of the second")
    }).pipe(Effect.scoped)
  )

  it.live(
    "fails to start with SharedLogFenced if another process opens the log during the start",
    () =>
      Effect.gen(function* () {
        const append = () => Effect.fail(new SharedLogFenced({ log, leader: "other", term: 9 }))
        const node = SharedNode.layerKv().pipe(
          Layer.provide(
            Layer.effect(
              SharedLog,
              Effect.map(SharedLog, (shared) => ({ ...shared, append }))
            )
          ),
          Layer.provide([
            SharedLogMemory.layer({ database: new MemoryDatabase(), log }),
            kek(),
            quiet
          ])
        )
        const failure = yield* Effect.flip(Effect.provide(Effect.void, node))
        assert.strictEqual(failure._tag, "SharedLogFenced")
      })
  )

  it.live(
    "halts with SharedLogFenced if it writes after another process has taken over the log, and the write's error does not mention the disk",
    () =>
      Effect.gen(function* () {
        const open = openerOf(new MemoryDatabase())
        const first = yield* Layer.build(open())
        yield* Layer.build(open())
        const failure = yield* Effect.flip(Effect.provideContext(put("a", "late"), first))
        assert.notInclude(failure.message, "disk")
        const { reason } = yield* Effect.flip(Effect.provideContext(Sealog.halted, first))
        assert.strictEqual(reason._tag, "SharedLogFenced")
      })
  )

  it.live(
    "refuses a write, and does not store it, after another process has taken over the log",
    () =>
      Effect.gen(function* () {
        const open = openerOf(new MemoryDatabase())
        const [first, second] = [yield* Layer.build(open()), yield* Layer.build(open())]
        const refused = yield* Effect.flip(Effect.provideContext(put("a", "of the first"), first))
        assert.strictEqual(refused._tag, "NodeStopped")
        assert.isUndefined(yield* Effect.provideContext(get("a"), second))
      }).pipe(Effect.scoped)
  )

  it.live("starts from a snapshot after the log was trimmed", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const open = openerOf(database, { compactionEntries: 40, compactionTailEntries: 10 })
      const names = Array.from({ length: 30 }, (_, at) => `k${at}`)
      const writing = Effect.gen(function* () {
        while (database.read(log).head.trimmed.index < 30) {
          yield* Effect.forEach(names, (name) => put(name, "3"))
        }
      })
      yield* Effect.provide(writing, open())
      const { head, snapshot } = database.read(log)
      assert.isAtLeast(snapshot!.at.index, head.trimmed.index)
      const found = yield* Effect.provide(
        Effect.forEach(names, (name) => get(name)),
        open()
      )
      assert.deepStrictEqual(new Set(found), new Set(["3"]))
    })
  )

  it.live(
    "writes no plaintext value to the database after the cutover, and reads the value after reopening",
    () =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        const open = openerOf(database)
        yield* Effect.provide(put("a", "written in clear"), open())
        assert.isTrue(seenIn(database).includes("written in clear"))
        yield* Effect.gen(function* () {
          yield* enableStorage
          yield* cutOver
          yield* put("a", "written sealed")
        }).pipe(Effect.provide(open()))
        assert.isFalse(seenIn(database).includes("written sealed"))
        yield* Effect.gen(function* () {
          assert.strictEqual(yield* get("a"), "written sealed")
          assert.strictEqual((yield* NodeStatus).read().phase, 2)
        }).pipe(Effect.provide(open()))
      })
  )

  it.live(
    "applies a repeated write of a session only once, even after a DEK rotation and a restart",
    () =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        const open = () =>
          SharedNode.layer().pipe(
            Layer.provide([
              CounterMachine.layer,
              SharedLogMemory.layer({ database, log }),
              kek(),
              quiet
            ])
          )
        const sessionId = SessionId.make("5".repeat(32))
        const once = (sequence: number) =>
          Effect.flatMap(Replica, (replica) =>
            Effect.map(
              replica.proposeOnce(Buffer.from("5"), { sessionId, sequence }),
              CounterMachine.countIn
            )
          )
        yield* Effect.gen(function* () {
          yield* Effect.andThen(enableStorage, cutOver)
          yield* (yield* Replica).openSession(sessionId)
          assert.strictEqual(yield* once(1), 5)
          const admin = yield* EncryptionAdmin
          const before = admin.status().keys.length
          yield* admin.rotateDek({ purpose: "raft" })
          assert.strictEqual(admin.status().keys.length, before + 1)
          assert.strictEqual(yield* once(2), 10)
        }).pipe(Effect.provide(open()))
        yield* Effect.gen(function* () {
          assert.deepStrictEqual(yield* Effect.all([once(1), once(2)]), [5, 10])
          assert.strictEqual(yield* CounterMachine.sum, 10)
        }).pipe(Effect.provide(open()))
      })
  )

  it.live("loses no data when writes or their answers are lost in transit", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const open = openerOf(database, { compactionEntries: 40, compactionTailEntries: 10 })
      const numbers = seededNumbers(1)
      const model = new Map<string, string>()
      for (let round = 0; round < 4; round++) {
        database.nextWriteFault = "answerLost"
        yield* Effect.gen(function* () {
          for (let at = 0; at < 30; at++) {
            const name = `k${numbers.below(10)}`
            database.nextWriteFault = ([undefined, "answerLost", "writeLost"] as const)[
              numbers.below(3)
            ]
            yield* put(name, `${round} ${at}`)
            model.set(name, `${round} ${at}`)
          }
          for (const [name, value] of model) assert.strictEqual(yield* get(name), value)
        }).pipe(Effect.provide(open()))
      }
    })
  )

  it.live("completes a pending write once an unresponsive database responds again", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const node = yield* Layer.build(openerOf(database)())
      database.fallSilent()
      const writing = yield* Effect.forkChild(Effect.provideContext(put("a", "1"), node))
      yield* Effect.yieldNow
      database.answerAgain()
      yield* Fiber.join(writing)
      assert.strictEqual(yield* Effect.provideContext(get("a"), node), "1")
    }).pipe(Effect.scoped)
  )

  it.live("halts if the database has lost committed data", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const node = yield* Layer.build(openerOf(database)())
      const moment = database.moment()
      yield* Effect.provideContext(put("a", "1"), node)
      database.returnTo(moment)
      const refused = yield* Effect.flip(Effect.provideContext(put("a", "2"), node))
      assert.strictEqual(refused._tag, "NodeStopped")
      const halted = yield* Effect.flip(Effect.provideContext(Sealog.halted, node))
      assert.match(halted.message, /the database has lost committed data/)
      const replica = Context.get(node, Replica)
      assert.strictEqual((yield* Effect.flip(replica.caughtUp))._tag, "NodeStopped")
    }).pipe(Effect.scoped)
  )

  it.live(
    "catches up if it starts from a local state that is older than the first entry left in the database",
    () =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        const open = openerOf(database, { compactionEntries: 40, compactionTailEntries: 10 })
        const [here, there] = [
          yield* TemporaryDirectory.make("a"),
          yield* TemporaryDirectory.make("b")
        ]
        const names = Array.from({ length: 25 }, (_, at) => `k${at}`)
        const all = (value: string) => Effect.forEach(names, (name) => put(name, value))
        yield* Effect.provide(put("only", "here"), open(here))
        const seen = database.read(log).head.last.index
        const ahead = Effect.gen(function* () {
          while (database.read(log).head.trimmed.index <= seen) yield* all("3")
        })
        yield* Effect.provide(ahead, open(there))
        for (const directory of [here, there, here]) {
          const found = Effect.all([get("only"), get("k0"), get("k24")])
          assert.deepStrictEqual(yield* Effect.provide(found, open(directory)), ["here", "3", "3"])
        }
      }).pipe(Effect.scoped)
  )

  it.live(
    "refuses to start if its local state has applied entries that the database has lost",
    () =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        const open = openerOf(database)
        const directory = yield* TemporaryDirectory.make("state")
        yield* Effect.provide(put("a", "1"), open(directory))
        const moment = database.moment()
        yield* Effect.provide(put("a", "2"), open(directory))
        database.returnTo(moment)
        yield* Effect.provide(put("a", "3"), open())
        const refused = yield* Effect.flip(Effect.provide(get("a"), open(directory)))
        assert.strictEqual(refused._tag, "SharedLogRolledBack")
      }).pipe(Effect.scoped)
  )
})
