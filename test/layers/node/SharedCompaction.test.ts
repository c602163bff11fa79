/** A log in a database costs by its data, not by its history. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as Backoff from "../../../src/domain/Backoff.ts"
import { kibibyte, mebibyte } from "../../../src/domain/Limits.ts"
import { Kv } from "../../../src/index.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import * as Following from "../../../src/layers/replication/postgres/Following.ts"
import type { StoredLog } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { MemoryDatabase, SharedLog, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { flip } from "../../support/FlippedRows.ts"
import { kek } from "../../support/MemoryNode.ts"
import * as SmallLogDefaults from "../../support/SmallLogDefaults.ts"

const log = "documents"
const document = "x".repeat(100 * kibibyte)

class Database extends MemoryDatabase {
  readonly shared = SharedLogMemory.layer({ database: this, log })
  savedBytes = 0

  override write(name: string, changed: StoredLog): void {
    if (changed.snapshot !== this.read(log).snapshot) {
      this.savedBytes += Buffer.concat(changed.snapshot!.pieces).length
    }
    super.write(name, changed)
  }

  get entryBytes(): number {
    const { entries, head } = this.read(log)
    const first = (head.trimmed.index + 1) as typeof head.last.index
    return entries.slice(first, head.last.index).reduce((sum, { data }) => sum + data.length, 0)
  }

  around<A, E, R>(node: Layer.Layer<A, E, R>) {
    return Layer.provide(node, [this.shared, kek(), Logger.layer([])])
  }

  open(settings?: SharedNode.Options["settings"]) {
    return Effect.provide(this.around(SharedNode.layerKv({ sealing: "required", settings })))
  }
}

/** Saves one document after the other, each under `keyOf` its number. */
const save = (count: number, pauseMillis: number, keyOf = (_: number) => "document") =>
  Effect.forEach(
    Array.from({ length: count }),
    (_, at) => Effect.andThen(Kv.put(keyOf(at), document), TestClock.adjust(pauseMillis)),
    { discard: true }
  )

it.effect(
  "compaction keeps a shared log under 1.5 MiB while one key is overwritten repeatedly",
  () =>
    Effect.gen(function* () {
      const database = new Database()
      yield* database.open()(save(60, 500))
      expect(database.entryBytes).toBeLessThan(1.5 * mebibyte)
      expect(yield* database.open()(Kv.getText("document"))).toBe(document)
    })
)

it.effect(
  "a large shared log saves less than 1.6 bytes of snapshots for each byte that is written",
  () =>
    Effect.gen(function* () {
      const database = new Database()
      yield* database.open()(save(50, 500, String))
      database.savedBytes = 0
      // Each new process must learn the size of the snapshot.
      for (let round = 0; round < 5; round++) yield* database.open()(save(20, 500, String))
      expect(database.savedBytes).toBeGreaterThan(0)
      expect(database.savedBytes).toBeLessThan(1.6 * 100 * document.length)
    })
)

it.effect(
  "small puts into a large shared log cause about 8 KiB of snapshots each, unless the program sets a limit",
  () =>
    Effect.gen(function* () {
      yield* SmallLogDefaults.use
      const database = new Database()
      yield* database.open()(save(10, 500, String))
      const puts = Effect.replicateEffect(
        Effect.andThen(Kv.put("a", "1"), TestClock.adjust(50)),
        400
      )
      const savedPerPut = (settings?) =>
        Effect.suspend(() => {
          database.savedBytes = 0
          return Effect.map(database.open(settings)(puts), () => database.savedBytes / 400)
        })
      const byDefault = yield* savedPerPut()
      expect(byDefault).toBeGreaterThan(4 * kibibyte)
      expect(byDefault).toBeLessThan(12 * kibibyte)
      const compactionEntries = SmallLogDefaults.entriesMax
      expect(yield* savedPerPut({ compactionEntries })).toBeGreaterThan(32 * kibibyte)
    })
)

it.effect(
  "a shared log is not compacted below an explicit `compactionEntries`, but is compacted when it reopens with the default",
  () =>
    Effect.gen(function* () {
      const database = new Database()
      yield* database.open({ compactionEntries: 1_000 })(save(30, 500))
      yield* database.open({ compactionEntries: 1_000 })(Effect.void)
      expect(database.savedBytes).toBe(0)
      yield* database.open()(Effect.void)
      expect(database.entryBytes).toBeLessThan(kibibyte)
    })
)

it.effect("a shared log that is far past explicit limits is compacted before it is used", () =>
  Effect.gen(function* () {
    const database = new Database()
    yield* database.open({ compactionEntries: 1_000 })(save(30, 500))
    const entryBytes = Effect.sync(() => database.entryBytes)
    const limits = { compactionEntries: 10, compactionTailEntries: 5 }
    expect(yield* database.open(limits)(entryBytes)).toBeLessThan(kibibyte)
  })
)

it.live(
  "a shared log that is due for compaction still opens, without saving a snapshot, if the local state is damaged",
  () =>
    Effect.gen(function* () {
      const database = new Database()
      const directory = yield* TemporaryDirectory.make("state")
      const node = SharedNode.layerKv({
        directory,
        beginSealed: false,
        settings: { compactionEntries: 1_000 }
      })
      const fill = Effect.andThen(
        Kv.put("a", "1"),
        Effect.replicateEffect(Kv.put("b", document), 25)
      )
      yield* Effect.provide(fill, database.around(node))
      yield* Effect.provide(flip("kv", "a", 0), Node.storesOffline({ directory }))
      const reopened = database.around(SharedNode.layerKv({ directory }))
      expect(yield* Effect.provide(Kv.getText("b"), reopened)).toBe(document)
      expect(database.savedBytes).toBe(0)
    })
)

it.effect(
  "a reader that polls a shared log once a second gets every entry of a burst of writes, although the log is compacted meanwhile",
  () =>
    Effect.gen(function* () {
      const database = new Database()
      const { head, read } = yield* Effect.provide(SharedLog, database.shared)
      const follow = Following.follow(read, (idlePolls) =>
        Effect.sleep(Backoff.millis(idlePolls - 1, Following.pollMillis))
      )
      yield* Effect.gen(function* () {
        const { last } = yield* head
        const entries = Stream.take(Stream.flattenIterable(follow(last)), 150)
        const reader = yield* Effect.forkChild(Stream.runCount(entries))
        yield* TestClock.adjust(5_300)
        yield* save(150, 10)
        yield* TestClock.adjust(1_000)
        expect(yield* Fiber.join(reader)).toBe(150)
        expect(database.read(log).head.trimmed.index).toBeGreaterThan(last.index)
      }).pipe(database.open())
    })
)
