/** The log forgets what the state holds durably, and no more (SPEC §16). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../../src/domain/encryption/WriterRegistry.ts"
import type { ClusterId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import { StateWriteFailure } from "../../../../src/domain/storage/Errors.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as LogCompactionLive from "../../../../src/layers/replication/engine/LogCompactionLive.ts"
import * as LogEnvironmentMemory from "../../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../../src/layers/storage/StateStoreMemory.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { LogCompaction } from "../../../../src/services/replication/LogCompaction.ts"
import { Rebuilds } from "../../../../src/services/replication/Rebuilds.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { FailingDisk } from "../../../support/FailingDisk.ts"
import { groupId, stateAt } from "../../../support/SnapshotStates.ts"

const at = (index: number) => index as LogIndex

const settings = { compactionEntries: 50, compactionTailEntries: 10, compactionBytes: 100_000 }

const node = (
  disk: MemoryDisk,
  rewrappedIndex = at(0),
  state: Layer.Layer<never> | typeof unwritable = Layer.empty,
  damage: { mark?: string; obstacle?: string } = {}
) =>
  LogCompactionLive.layer({ groupId }).pipe(
    Layer.provide(state),
    Layer.provide(Layer.succeed(DamageMark, { current: () => damage.mark } as never)),
    Layer.provide(Layer.succeed(Rebuilds, { obstacle: () => damage.obstacle } as never)),
    Layer.provide(sidecarOf(rewrappedIndex)),
    Layer.provideMerge(StateStoreMemory.layer({ disk })),
    Layer.provideMerge(LogEnvironmentMemory.layer({ disk, groupId })),
    Layer.provideMerge(NodeConfigLive.layer(settings))
  )

const sidecarOf = (rewrappedIndex: LogIndex) =>
  Layer.succeed(Sidecar, {
    follow: () => {},
    registry: () => WriterRegistry.empty,
    state: () => ({ ...SidecarState.initial("ab".repeat(16) as ClusterId), rewrappedIndex })
  })

const noSpace = new StateWriteFailure({ operation: "commit", cause: "no space" })
/** What was applied never comes to be durable. */
const unwritable = Layer.effect(
  StateStore,
  Effect.map(StateStore, (store) => ({ ...store, flush: Effect.fail(noSpace) }))
)

/** Entries are in the log, and applied; durable in the state only after a flush. */
const append = (from: number, until: number, dataBytes = 10) =>
  Effect.gen(function* () {
    const log = yield* RaftLogStore
    const store = yield* StateStore
    const data = Buffer.alloc(dataBytes)
    const entries = Array.from({ length: until - from }, (_, offset) => ({
      index: at(from + offset),
      term: 1 as Term,
      kind: "normal" as const,
      data
    }))
    yield* log.persist({ entries, hardState: undefined })
    store.transact((transaction) => stateAt(until - 1, 1).save(transaction, undefined))
  })

const progress = Effect.gen(function* () {
  const { progressed } = yield* LogCompaction
  progressed()
  // The fibre runs as far as it can: nothing here takes time.
  yield* Effect.repeat(Effect.yieldNow, { times: 50 })
  const { reader } = yield* RaftLogStore
  return reader.firstIndex()
})

const durableIndex = Effect.map(
  StateStore,
  ({ durable }) => Result.getOrThrow(ReplicatedState.appliedOf(durable, groupId))?.index ?? 0
)
const flush = Effect.flatMap(StateStore, (store) => store.flush)

describe("log compaction", () => {
  it.effect(
    "removes nothing from a short log, and flushes the state before it removes entries from a long log",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* append(1, 51)
        expect(yield* progress).toBe(1)
        expect(yield* durableIndex, "nobody needs it yet").toBe(0)
        yield* append(51, 61)
        expect(yield* progress).toBe(51)
        expect(yield* durableIndex).toBe(60)
        yield* append(61, 111)
        expect(yield* progress).toBe(101)
        expect(yield* progress).toBe(101)
        expect(disk.entries.size).toBe(10)
        expect(yield* durableIndex).toBe(110)
      }).pipe(Effect.provide(node(disk)))
    }
  )

  it.effect("removes no entry if the state cannot be written", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* append(1, 200)
      expect(yield* progress).toBe(1)
      expect(disk.entries.size).toBe(199)
      const { failed } = yield* LogCompaction
      expect(yield* Effect.flip(failed)).toBe(noSpace)
    }).pipe(Effect.provide(node(disk, at(0), unwritable)))
  })

  it.effect("removes the entries before a KEK change, however short the log is", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* append(1, 51)
      // It makes the change durable first: a restart brings nothing back from before.
      expect(yield* progress).toBe(21)
      expect(yield* durableIndex).toBe(50)
      expect(yield* progress).toBe(21)
    }).pipe(Effect.provide(node(disk, at(20))))
  })

  it.effect.each([
    { count: 60, rewrapped: 0, first: 51 },
    { count: 50, rewrapped: 20, first: 21 }
  ])(
    "keeps all log entries while the member is marked as damaged, and compacts once the mark is cleared: %j",
    ({ count, first, rewrapped }) => {
      const damage: { mark?: string } = { mark: "scan" }
      return Effect.gen(function* () {
        yield* append(1, count + 1)
        expect(yield* progress).toBe(1)
        delete damage.mark
        expect(yield* progress).toBe(first)
      }).pipe(Effect.provide(node(new MemoryDisk(), at(rewrapped), Layer.empty, damage)))
    }
  )

  it.effect.each([
    { dataBytes: 4_000, damage: { mark: "scan" } },
    { dataBytes: 10, damage: { mark: "scan", obstacle: "noPeers" } },
    { dataBytes: 10, damage: { mark: "differs" } }
  ])(
    "compacts a damaged member's log anyway if the log is too large, or is not needed for a repair: %j",
    ({ damage, dataBytes }) =>
      Effect.gen(function* () {
        yield* append(1, 61, dataBytes)
        expect(yield* progress).toBe(51)
      }).pipe(Effect.provide(node(new MemoryDisk(), at(0), Layer.empty, damage)))
  )

  it.effect(
    "removes entries once the log exceeds `compactionBytes`, even if it has few entries",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* append(1, 11, 20_000)
        yield* flush
        // Two of 20 kB are less than half of what the log may take.
        expect(yield* progress).toBe(9)
        const { bytes } = yield* RaftLogStore
        expect(bytes()).toBeGreaterThan(40_000)
        expect(bytes()).toBeLessThan(41_000)
      }).pipe(Effect.provide(node(disk)))
    }
  )

  it.effect(
    "leaves the log's size in bytes a whole number, because the status reports it as an integer",
    () =>
      Effect.gen(function* () {
        yield* append(1, 11, 20_000)
        yield* append(11, 14, 20_001)
        yield* flush
        expect(yield* progress).toBeGreaterThan(1)
        expect((yield* RaftLogStore).bytes() % 1).toBe(0)
      }).pipe(Effect.provide(node(new MemoryDisk())))
  )

  it.effect("reports LogWriteFailure through its `failed` effect if its disk write fails", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* append(1, 101)
      yield* flush
      disk.nextLogFault = new Error("no space")
      yield* progress
      const { failed } = yield* LogCompaction
      expect(yield* Effect.flip(failed)).toMatchObject({
        _tag: "LogWriteFailure",
        operation: "compact"
      })
    }).pipe(Effect.provide(node(disk)))
  })

  it.effect(
    "leaves a log without gaps if the node crashes after any of its disk writes, and finishes after the restart",
    () =>
      Effect.gen(function* () {
        const beginnings: Array<number> = []
        for (let commits = 0; commits <= 4; commits++) {
          const disk = new FailingDisk()
          yield* Effect.gen(function* () {
            yield* append(1, 1001)
            yield* flush
            disk.commitsLeft = commits
            yield* progress
          }).pipe(Effect.provide(node(disk)))
          disk.crash({ keptCommits: 0 })
          disk.commitsLeft = Number.POSITIVE_INFINITY
          yield* Effect.gen(function* () {
            const { reader } = yield* RaftLogStore
            beginnings.push(reader.firstIndex())
            expect(reader.entries(reader.firstIndex(), at(1001), 1 << 30)).toHaveLength(
              1001 - reader.firstIndex()
            )
            expect(yield* progress).toBe(991)
          }).pipe(Effect.provide(node(disk)))
        }
        expect(beginnings).toEqual([1, 257, 513, 769, 991])
      })
  )
})
