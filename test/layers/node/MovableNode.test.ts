/** A node's log is moved to a database while it is in use, and the node is then reopened elsewhere. */
import { cpSync, existsSync } from "node:fs"
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as References from "effect/References"
import * as Stream from "effect/Stream"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { Term } from "../../../src/domain/Ids.ts"
import {
  NodeName,
  NodeProcedures,
  NodeStatus,
  restoreSnapshot,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import * as MovableNode from "../../../src/layers/node/MovableNode.ts"
import * as SharedNode from "../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { newHead } from "../../../src/layers/replication/postgres/Rules.ts"
import * as SharedLogMemory from "../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { LogMove } from "../../../src/services/replication/LogMove.ts"
import { moving, SharedLog } from "../../../src/services/replication/SharedLog.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put } from "../../support/NodeCalls.ts"

const log = "orders"
const quiet = Layer.succeed(References.MinimumLogLevel, "None")
const provided = (database: MemoryDatabase) =>
  Layer.mergeAll(SharedLogMemory.layer({ database, log }), kek(), quiet)

const options = (directory: string) => ({
  directory,
  nodeName: NodeName.make("n1"),
  beginSealed: false
})
const openMovable = (
  database: MemoryDatabase,
  directory: string,
  settings?: SharedNode.Options["settings"]
) =>
  MovableNode.layerKv({ ...options(directory), settings }).pipe(Layer.provide(provided(database)))
const openShared = (database: MemoryDatabase) =>
  SharedNode.layerKv({ beginSealed: false }).pipe(Layer.provide(provided(database)))

/** Stops responding after a given number of writes. */
class DyingDatabase extends MemoryDatabase {
  private left: number

  constructor(writes: number) {
    super()
    this.left = writes
  }

  override write(...given: Parameters<MemoryDatabase["write"]>): void {
    if (this.left === 0) this.fallSilent()
    if (this.left-- <= 0) throw new Error("the database is gone")
    super.write(...given)
  }

  revive(): void {
    this.left = Number.POSITIVE_INFINITY
    this.answerAgain()
  }
}

const move = Effect.flatMap(LogMove, (log) => log.move)

describe("a log that moves from a node's data directory to a database", () => {
  it.live("moves from the backup of a log in a database, whose term is far above a new log's", () =>
    Effect.gen(function* () {
      const folder = yield* TemporaryDirectory.make("movable")
      const [to, directory] = [`${folder}/backup`, `${folder}/restored`]
      const source = new MemoryDatabase()
      const head = { ...newHead, lead: { term: (2 ** 30) as Term, leader: "earlier" } }
      source.write(log, { ...source.read(log), head })
      const save = runProcedure(NodeProcedures.saveSnapshot({ to }))
      yield* Effect.provide(Effect.andThen(put("a", "1"), save), openShared(source))
      yield* Effect.provide(runProcedure(restoreSnapshot({ from: to, ...options(directory) })), [
        kek(),
        quiet
      ])
      const database = new MemoryDatabase()
      yield* Effect.provide(Effect.andThen(move, put("b", "2")), openMovable(database, directory))
      const values = yield* Effect.provide(Effect.all([get("a"), get("b")]), openShared(database))
      assert.deepStrictEqual(values, ["1", "2"])
    })
  )

  it.live("is refused without fencing the process that uses the destination", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const directory = yield* TemporaryDirectory.make("movable")
      yield* Effect.provide(Effect.void, openMovable(database, directory))
      const user = yield* Layer.build(openShared(database))
      const refusal = yield* Effect.flip(Effect.provide(move, openMovable(database, directory)))
      assert.include(refusal.message, "already has a log named orders")
      yield* Effect.provideContext(put("a", "1"), user)
    })
  )

  it.live("moves under load, and no write fails or is lost", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const directory = yield* TemporaryDirectory.make("movable")
      const written = new Map<string, string>()
      yield* Effect.gen(function* () {
        yield* Effect.forEach(Array.from({ length: 2_000 }), (_, at) => put(`old${at}`, "1"), {
          concurrency: 64
        })
        let isOver = false
        const writer = (name: string) =>
          Effect.gen(function* () {
            for (let at = 0; !isOver; at++) {
              yield* put(name, String(at))
              written.set(name, String(at))
            }
          })
        const writers = yield* Effect.forkChild(
          Effect.all(["a", "b", "c"].map(writer), { concurrency: "unbounded" })
        )
        const started = yield* Deferred.make<void>()
        const watch = yield* Watch
        const span = { _tag: "Prefix", prefix: Buffer.from("after") } as const
        const seen = yield* watch.changes({ span, marks: true }).pipe(
          Stream.tap(() => Deferred.succeed(started, undefined)),
          Stream.filter(({ changes }) => changes.length > 0),
          Stream.take(1),
          Stream.runCollect,
          Effect.forkChild
        )
        yield* Deferred.await(started)
        const index = yield* move
        assert.isAbove(index, 0)
        yield* put("after", "the move")
        assert.strictEqual(yield* move, index)
        isOver = true
        yield* Fiber.join(writers)
        assert.lengthOf(yield* Fiber.join(seen), 1)
        assert.isAbove(database.read(log).head.last.index, index)
        for (const [name, value] of written) assert.strictEqual(yield* get(name), value)
      }).pipe(Effect.provide(openMovable(database, directory)))
      for (const node of [openMovable(database, directory), openShared(database)]) {
        yield* Effect.gen(function* () {
          assert.strictEqual(yield* get("after"), "the move")
          assert.strictEqual(yield* get("old1999"), "1")
          for (const [name, value] of written) assert.strictEqual(yield* get(name), value)
          yield* put("again", "1")
        }).pipe(Effect.provide(node))
      }
    }).pipe(Effect.scoped)
  )

  it.live.each(["the snapshot", "a small entry"])(
    "copies a large entry that arrives beside %s before it pauses writes",
    (beside) =>
      Effect.gen(function* () {
        const database = new MemoryDatabase()
        const directory = yield* TemporaryDirectory.make("movable")
        const [small, large] = ["x".repeat(10_000), "x".repeat(1_000_000)]
        let write = (_key: string, _value: string): Effect.Effect<unknown> => Effect.void
        const slowLink = Layer.effect(
          SharedLog,
          Effect.map(SharedLog, (shared) => ({
            ...shared,
            saveSnapshot: (...given) =>
              Effect.andThen(
                beside === "the snapshot" ? write("large", large) : write("small", small),
                shared.saveSnapshot(...given)
              ),
            // The large entry's upload lasts until another write has succeeded.
            append: Effect.fnUntraced(function* (append) {
              const bytes = Math.max(...append.entries.map(({ data }) => data.length))
              if (bytes >= large.length) yield* write("beside", "1")
              else if (bytes >= small.length) yield* Effect.delay(write("large", large), 50)
              yield* shared.append(append)
            })
          }))
        )
        const node = MovableNode.layerKv(options(directory))
        yield* Effect.gen(function* () {
          const context = yield* Effect.context<Layer.Success<typeof node>>()
          write = (key, value) => Effect.orDie(Effect.provideContext(put(key, value), context))
          yield* move
          write = () => Effect.void
        }).pipe(
          Effect.provide(node.pipe(Layer.provide(slowLink), Layer.provide(provided(database))))
        )
        const stored = Effect.all([get("large"), get("beside")])
        assert.deepStrictEqual(yield* Effect.provide(stored, openShared(database)), [large, "1"])
      }).pipe(Effect.scoped)
  )

  it.live("keeps its data, its node name and its encryption", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const directory = yield* TemporaryDirectory.make("movable")
      yield* Effect.gen(function* () {
        yield* enableStorage
        yield* cutOver
        yield* put("a", "written sealed")
        yield* move
        yield* put("b", "written there")
      }).pipe(Effect.provide(openMovable(database, directory)))
      const { entries, head, snapshot } = database.read(log)
      const first = (head.trimmed.index + 1) as typeof head.last.index
      const seen = Buffer.concat([
        ...entries.slice(first, head.last.index).map(({ data }) => data),
        ...(snapshot?.pieces ?? [])
      ])
      assert.isFalse(seen.includes("written"))
      yield* Effect.gen(function* () {
        assert.deepStrictEqual(yield* Effect.all([get("a"), get("b")]), [
          "written sealed",
          "written there"
        ])
        const { nodeName, phase } = (yield* NodeStatus).read()
        assert.deepStrictEqual({ nodeName, phase }, { nodeName: NodeName.make("n1"), phase: 2 })
      }).pipe(Effect.provide(openShared(database)))
    }).pipe(Effect.scoped)
  )

  it.live("is still compacted after the move, and loses no data", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const directory = yield* TemporaryDirectory.make("movable")
      const settings = { compactionEntries: 40, compactionTailEntries: 10 }
      const many = (name: string) =>
        Effect.forEach(Array.from({ length: 100 }), (_, at) => put(`${name}${at}`, "1"))
      yield* Effect.gen(function* () {
        yield* many("old")
        const index = yield* move
        while (database.read(log).head.trimmed.index <= index) yield* many("new")
      }).pipe(Effect.provide(openMovable(database, directory, settings)))
      for (const node of [openShared(database), openMovable(database, directory)]) {
        const readValues = Effect.all([get("old0"), get("old99"), get("new0"), get("new99")])
        assert.deepStrictEqual(yield* Effect.provide(readValues, node), ["1", "1", "1", "1"])
      }
    }).pipe(Effect.scoped)
  )

  it.live("stays in its directory if the database already has a log of that name", () =>
    Effect.gen(function* () {
      const database = new MemoryDatabase()
      const directory = yield* TemporaryDirectory.make("movable")
      yield* Effect.provide(Effect.void, openMovable(database, directory))
      yield* Effect.provide(put("a", "of another"), openShared(database))
      yield* Effect.gen(function* () {
        yield* put("a", "1")
        const refused = yield* Effect.flip(move)
        assert.strictEqual(refused._tag, "LogMoveRefused")
        assert.match(refused.message, /already has a log named orders/)
        yield* put("a", "2")
      }).pipe(Effect.provide(openMovable(database, directory)))
      const own = Sealog.layerKv(options(directory)).pipe(Layer.provide([kek(), quiet]))
      assert.strictEqual(yield* Effect.provide(get("a"), own), "2")
      assert.strictEqual(yield* Effect.provide(get("a"), openShared(database)), "of another")
    }).pipe(Effect.scoped)
  )

  it.live("can no longer be opened from its directory by the time the move completes", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("movable")
      const copy = `${yield* TemporaryDirectory.make("copy")}/then`
      const database = new (class extends MemoryDatabase {
        override write(...given: Parameters<MemoryDatabase["write"]>): void {
          const isWhole = given[1].records.get(moving)?.length === 0
          // Copy the directory as a crash at this moment would leave it.
          if (isWhole && !existsSync(copy)) cpSync(directory, copy, { recursive: true })
          super.write(...given)
        }
      })()
      yield* Effect.provide(Effect.andThen(put("a", "1"), move), openMovable(database, directory))
      const own = Sealog.layerKv(options(copy)).pipe(Layer.provide([kek(), quiet]))
      const refused = yield* Effect.flip(Effect.provide(get("a"), own))
      assert.strictEqual(refused._tag, "FormatVersionUnknown")
      assert.match(refused.message, /was moved to a database/)
    }).pipe(Effect.scoped)
  )

  it.live(
    "never opens from both the directory and the database, at whichever step the move is interrupted",
    () =>
      Effect.gen(function* () {
        for (let writes = 0; ; writes++) {
          const database = new DyingDatabase(writes)
          const directory = yield* TemporaryDirectory.make("movable")
          const outcome = yield* Effect.gen(function* () {
            yield* Effect.forEach(Array.from({ length: 20 }), (_, at) => put(`k${at}`, "1"))
            return yield* Effect.timeoutOption(Effect.exit(move), 300)
          }).pipe(Effect.provide(openMovable(database, directory)))
          database.revive()
          const own = Sealog.layerKv(options(directory)).pipe(Layer.provide([kek(), quiet]))
          const found = yield* Effect.forEach([own, openShared(database)], (node) =>
            Effect.option(Effect.provide(get("k19"), node))
          )
          const places = found.filter((value) => Option.getOrUndefined(value) === "1")
          assert.isAtMost(places.length, 1, `${writes}`)
          const next = yield* Effect.provide(get("k19"), openMovable(database, directory))
          assert.strictEqual(next, "1", `${writes}`)
          if (outcome._tag === "Some" && outcome.value._tag === "Success") return
        }
      }).pipe(Effect.scoped)
  )
})
