/** The memory of a node whose log is in a database never follows its writes. */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { LogIndex, Term } from "../../../src/domain/Ids.ts"
import { mebibyte } from "../../../src/domain/Limits.ts"
import { Kv, NodeName } from "../../../src/index.ts"
import { EntryCache } from "../../../src/layers/replication/postgres/EntryCache.ts"
import { SharedLog } from "../../../src/services/replication/SharedLog.ts"
import {
  LogMove,
  MemoryDatabase,
  MovableNode,
  SharedLogMemory,
  SharedNode
} from "../../../src/shared.ts"
import { kek } from "../../support/MemoryNode.ts"

setFlagsFromString("--expose-gc")
const collect = runInNewContext("gc") as () => void

const bufferBytes = Effect.sync(() => {
  // The second collection waits until the buffers of the first have been freed.
  collect()
  collect()
  return process.memoryUsage().arrayBuffers
})

const growthOf = Effect.fnUntraced(function* <E, R>(work: Effect.Effect<void, E, R>) {
  const before = yield* bufferBytes
  yield* work
  return (yield* bufferBytes) - before
})

const onNode = () =>
  Effect.provide(
    Layer.provide(SharedNode.layerKv({ sealing: "required" }), [
      SharedLogMemory.layer({ database: new MemoryDatabase(), log: "log" }),
      kek(),
      Logger.layer([])
    ])
  )

it.effect("a node without a directory frees the values that were overwritten or deleted", () =>
  Effect.gen(function* () {
    const save = Effect.gen(function* () {
      for (let at = 0; at < 20; at++) {
        yield* Kv.put("settings", Buffer.alloc(400_000, at))
        if (at % 2 === 0) yield* Kv.delete("settings")
        yield* TestClock.adjust(1_000)
      }
    })
    // The first round fills the cache of recent entries.
    yield* save
    expect(yield* growthOf(save)).toBeLessThan(4 * mebibyte)
  }).pipe(onNode())
)

it.effect("small entries and rows keep no block of Node's buffer pool", () =>
  Effect.gen(function* () {
    const count = 300
    const putSmall = Effect.fnUntraced(function* (prefix: string) {
      for (let at = 0; at < count; at++) {
        yield* Kv.put(`${prefix}/${at}`, Buffer.alloc(100, at))
        // Use up the block, as large reads do.
        for (let part = 0; part < 4; part++) Buffer.allocUnsafe(Buffer.poolSize / 4)
      }
    })
    yield* putSmall("first")
    expect(yield* growthOf(putSmall("second"))).toBeLessThan((count * Buffer.poolSize) / 4)
  }).pipe(onNode())
)

it("a million small entries take no memory once they are released", () => {
  const cache = new EntryCache()
  const record = Buffer.alloc(100)
  collect()
  const before = process.memoryUsage().heapUsed
  for (let index = 1 as LogIndex; index <= 1_000_000; index++) {
    cache.add({ index, term: 1 as Term }, record)
    cache.release(index)
  }
  collect()
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(4 * mebibyte)
  expect(cache.extent()?.count).toBe(1_000_000)
})

describe("a node with a directory frees the entries that it has applied", () => {
  const entryCount = 64
  const options = { beginSealed: false, settings: { compactionBytes: 1024 * mebibyte } } as const
  const fill = Effect.replicateEffect(Kv.put("a", Buffer.alloc(mebibyte)), entryCount, {
    discard: true
  })

  /** The database is in this process too. So it stores copies, which the test subtracts. */
  const setUp = Effect.gen(function* () {
    const database = new MemoryDatabase()
    const shared = yield* Effect.provide(SharedLog, SharedLogMemory.layer({ database, log: "log" }))
    const directory = yield* TemporaryDirectory.make("memory")
    const before = yield* bufferBytes
    const expectFreed = Effect.gen(function* () {
      yield* Kv.put("a", "small")
      const { last, trimmed } = database.read("log").head
      expect(last.index - trimmed.index).toBeGreaterThan(entryCount)
      const ownBytes = (yield* bufferBytes) - before - entryCount * mebibyte
      expect(ownBytes).toBeLessThan((entryCount * mebibyte) / 2)
    })
    const append: typeof shared.append = (write) =>
      shared.append({
        ...write,
        entries: write.entries.map((entry) => ({ ...entry, data: Buffer.from(entry.data) }))
      })
    const reads = { bytes: 0, ownBytesMax: 0 }
    const read: typeof shared.read = Effect.fnUntraced(function* (reading) {
      const page = yield* shared.read(reading)
      for (const { data } of page.entries) reads.bytes += data.length
      // A collection is slow, so only the last pages are measured.
      if (reading.after.index > entryCount - 4) {
        const ownBytes = (yield* bufferBytes) - before - entryCount * mebibyte
        reads.ownBytesMax = Math.max(reads.ownBytesMax, ownBytes)
      }
      return page
    })
    const below = [
      Layer.succeed(SharedLog, { ...shared, append, read }),
      kek(),
      Logger.layer([])
    ] as const
    return { below, directory, expectFreed, reads }
  })

  it.live("after a write, and during the replay of an opening", () =>
    Effect.gen(function* () {
      const { below, directory, expectFreed, reads } = yield* setUp
      const open = (path: string) =>
        Effect.provide(Layer.provide(SharedNode.layerKv({ ...options, directory: path }), below))
      yield* open(directory)(Effect.andThen(fill, expectFreed))
      yield* open(yield* TemporaryDirectory.make("memory"))(expectFreed)
      expect(reads.ownBytesMax).toBeGreaterThan(0)
      expect(reads.ownBytesMax).toBeLessThan((entryCount * mebibyte) / 2)
    })
  )

  it.live("after a move, and a restart does not read them again", () =>
    Effect.gen(function* () {
      const { below, directory, expectFreed, reads } = yield* setUp
      const node = MovableNode.layerKv({ ...options, directory, nodeName: NodeName.make("n1") })
      const move = LogMove.use((service) => service.move)
      yield* Effect.provide(Effect.all([fill, move, expectFreed]), Layer.provide(node, below))
      expect(yield* Effect.provide(Kv.getText("a"), Layer.provide(node, below))).toBe("small")
      expect(reads.bytes).toBe(0)
    })
  )
})
