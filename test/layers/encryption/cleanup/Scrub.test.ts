/** SPEC §18: a node in memory scrubs itself while it serves requests, and reports what blocks a scrub. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { keyIdOf } from "../../../../src/domain/encryption/audit/EntrySealing.ts"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import * as Position from "../../../../src/domain/replication/raft/Position.ts"
import * as ScrubCatchUp from "../../../../src/layers/encryption/cleanup/ScrubCatchUp.ts"
import * as ScrubRoom from "../../../../src/layers/encryption/cleanup/ScrubRoom.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Scrub } from "../../../../src/services/encryption/Scrub.ts"
import { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready } from "../../../support/NodeCalls.ts"
import { swap } from "../../../support/SwappedLayers.ts"
import { TestCluster } from "../../../support/TestCluster.ts"

const scrub = (again = false) => Effect.flatMap(Scrub, ({ run }) => run({ again }))

const sealed = Effect.gen(function* () {
  yield* ready
  yield* put("a", "in clear")
  yield* enableStorage
  const { cutoverIndex } = yield* cutOver
  yield* put("a", "sealed")
  return cutoverIndex
})

describe("a scrub, which rewrites a node's files to remove old plaintext,", () => {
  it.effect(
    "removes the log entries up to the cutover index, and after a restart reports that the files are already clean",
    () => {
      const disk = new MemoryDisk()
      const node = () => memoryNode({ disk })
      return Effect.gen(function* () {
        const done = yield* Effect.gen(function* () {
          yield* ready
          expect((yield* Effect.flip(scrub()))._tag).toBe("ScrubTooEarly")
          const cutoverIndex = yield* inTime(sealed)
          const { readiness } = yield* Scrub
          expect(readiness().isClean).toBe(false)
          const done = yield* inTime(scrub())
          expect(done).toMatchObject({ wasClean: false, logIndex: cutoverIndex + 1 })
          expect(done.stateIndex).toBeGreaterThan(cutoverIndex)
          expect(readiness().isClean).toBe(true)
          const { reader } = yield* RaftLogStore
          expect(reader.firstIndex()).toBe(cutoverIndex + 1)
          expect(yield* inTime(get("a"))).toBe("sealed")
          yield* inTime(put("b", "later"))
          return done
        }).pipe(Effect.provide(node()))
        yield* Effect.gen(function* () {
          yield* ready
          expect(yield* scrub()).toEqual({ ...done, wasClean: true })
          expect(yield* inTime(get("b"))).toBe("later")
          const again = yield* inTime(scrub(true))
          expect(again.wasClean).toBe(false)
          expect(again.stateIndex).toBeGreaterThan(done.stateIndex)
        }).pipe(Effect.provide(node()))
      })
    }
  )

  it.effect(
    "is refused while another scrub runs, and succeeds after that scrub is interrupted",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* inTime(sealed)
        const first = yield* start(scrub())
        expect(yield* Effect.flip(scrub())).toMatchObject({
          _tag: "ScrubNotDone",
          reason: "inProgress"
        })
        yield* inTime(Fiber.interrupt(first))
        expect(yield* inTime(get("a"))).toBe("sealed")
        expect((yield* inTime(scrub())).wasClean).toBe(false)
      }).pipe(Effect.provide(memoryNode({ disk })))
    }
  )

  it.effect(
    "with the option `again` removes every log entry that is sealed with a replaced raft key, also if writes raced the rotation",
    () =>
      Effect.gen(function* () {
        yield* inTime(sealed)
        const { rotateDek } = yield* EncryptionAdmin
        const writes = Array.from({ length: 20 }, (_, at) => Effect.exit(put(`k${at}`, "1")))
        const all = Effect.all([rotateDek({ purpose: "raft" }), ...writes], {
          concurrency: "unbounded"
        })
        const [{ replacedKeyId }] = yield* inTime(all)
        yield* inTime(Effect.flatMap(RaftEngine, (engine) => engine.sealingReady))
        yield* inTime(put("k", "under the new key"))
        const { reader } = yield* RaftLogStore
        const countOld = Effect.sync(() => {
          const until = Position.after(reader.lastIndex())
          const entries = reader.entries(reader.firstIndex(), until, 1 << 30)
          return entries.filter(
            (entry) => entry.kind === "normal" && keyIdOf(entry) === replacedKeyId
          ).length
        })
        expect(yield* countOld).toBeGreaterThan(2)
        yield* inTime(scrub(true))
        expect(yield* countOld).toBe(0)
        expect(yield* inTime(get("k"))).toBe("under the new key")
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("fails with ScrubSpaceLow before it starts if the disk lacks space", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* inTime(sealed)
      disk.freeBytes = 300 << 20
      const refused = yield* Effect.flip(scrub())
      expect(refused).toMatchObject({ _tag: "ScrubSpaceLow", nodeName: "n1" })
      expect(disk.generation).toBe(0)
    }).pipe(Effect.provide(memoryNode({ disk })))
  })

  it.effect.each([
    ["no row if the room is ample", { storeBytesMax: 0 }, 0, false],
    ["the rows if the room is tight", { storeBytesMax: 0 }, 1, true],
    ["the rows if the store has a quota", { storeBytesMax: 2 ** 30 }, 0, true]
  ] as const)(
    "checks the room for an encryption by reading %s",
    ([, settings, lackingBytes, reads]) => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* inTime(sealed)
        const store = yield* StateStore
        yield* store.flush
        const amplyBytes = ScrubRoom.spareBytes + 8 * store.sizeOf().usedBytes
        disk.freeBytes = (yield* NodeConfig).freeBytesMin + amplyBytes - lackingBytes
        let viewCount = 0
        const snapshot = Effect.tap(store.snapshot, () => Effect.sync(() => viewCount++))
        const check = yield* Effect.provideService(ScrubRoom.make, StateStore, {
          ...store,
          snapshot
        })
        const { room } = yield* inTime(check.ofEncryption(false))
        expect(room?.neededBytes).toBeGreaterThan(ScrubRoom.spareBytes)
        expect(viewCount).toBe(reads ? 1 : 0)
      }).pipe(Effect.provide(memoryNode({ disk, settings })))
    }
  )

  it.effect("stops the node if the disk fails, and loses no data", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* Effect.gen(function* () {
        yield* inTime(sealed)
        disk.nextLogFault = new Error("no space")
        const exit = yield* inTime(Effect.exit(scrub()))
        expect(Exit.isFailure(exit) && JSON.stringify(exit)).toContain("no space")
        expect(yield* Effect.flip(put("a", "after it"))).toMatchObject({ _tag: "NodeStopped" })
      }).pipe(Effect.provide(memoryNode({ disk })))
      disk.crash({ keptCommits: 0 })
      yield* Effect.gen(function* () {
        yield* ready
        expect(yield* inTime(get("a"))).toBe("sealed")
      }).pipe(Effect.provide(memoryNode({ disk })))
    })
  })

  it.effect("waits for as long as a log that is too large shrinks, and shows that wait", () =>
    Effect.gen(function* () {
      yield* inTime(sealed)
      const node = yield* NodeStatus
      let mebibytes = 52
      Object.assign(yield* RaftLogStore, { bytes: () => mebibytes << 20 })
      const scrubbing = yield* start(scrub())
      for (; mebibytes > 48; mebibytes--) {
        yield* TestClock.adjust("20 seconds")
        expect(node.read().scrubWaitsFor).toBe("catchUp")
      }
      expect(yield* inTime(Fiber.join(scrubbing))).toMatchObject({ wasClean: false })
      expect(node.read().scrubWaitsFor).toBeUndefined()
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("fails with the reason `outpaced` if a log that is too large does not shrink", () =>
    Effect.gen(function* () {
      yield* inTime(sealed)
      Object.assign(yield* RaftLogStore, { bytes: () => 49 << 20 })
      expect(yield* inTime(Effect.flip(scrub()), 90_000)).toMatchObject({ reason: "outpaced" })
      expect((yield* Scrub).readiness().isClean).toBe(false)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect.each([
    { snapshotCount: 3, outcome: { success: { wasClean: false } } },
    { snapshotCount: 4, outcome: { failure: { reason: "behind" } } }
  ])(
    "starts again, at most three times, if a snapshot arrives during the copy: $snapshotCount snapshots",
    ({ outcome, snapshotCount }) => {
      let copyCount = 0
      const overtaken = swap(StateStore, (store) => ({
        ...store,
        stage: Effect.map(store.stage, (staging) =>
          Object.assign(staging, { isFirst: () => ++copyCount > snapshotCount })
        )
      }))
      return Effect.gen(function* () {
        const { cluster } = yield* elected({ swaps: () => [overtaken] })
        const renewal = Effect.flatMap(Scrub, ({ run }) =>
          run({ again: true, through: 1 as LogIndex })
        )
        expect(yield* inTime(cluster.on("n2", Effect.result(renewal)))).toMatchObject(outcome)
      })
    }
  )

  it.effect.each([
    { readMillis: [0, 4_000, 3_000, 2_000, 1_000, 400], isPrompt: true },
    { readMillis: [0, ...Array.from({ length: 20 }, () => 900)], isPrompt: false }
  ])(
    "ends only when the node has worked off its backlog, or gets no faster: $isPrompt",
    ({ isPrompt, readMillis }) =>
      Effect.gen(function* () {
        const remaining = [...readMillis]
        const slowReads = swap(RaftEngine, (engine) => ({
          ...engine,
          readIndex: Effect.suspend(() => Effect.delay(engine.readIndex, remaining.shift()!))
        }))
        const cluster = new TestCluster({ founders: ["n1"], swaps: () => [slowReads] })
        yield* Effect.acquireRelease(inTime(cluster.startAll()), () => cluster.stop("n1"))
        const renewal = Effect.flatMap(Scrub, ({ run }) =>
          run({ again: true, through: 1 as LogIndex })
        )
        yield* inTime(cluster.on("n1", Effect.andThen(ready, renewal)))
        expect(remaining.length === 0).toBe(isPrompt)
      })
  )

  it.effect("waits for a read index of 40 s, as long as its node applies entries", () =>
    Effect.gen(function* () {
      yield* inTime(sealed)
      const engine = yield* RaftEngine
      const readIndex = Effect.delay(engine.readIndex, 40_000)
      const { before } = yield* Effect.provideService(ScrubCatchUp.make, RaftEngine, {
        ...engine,
        readIndex
      })
      const waiting = yield* start(before)
      for (let step = 0; step < 5; step++) {
        yield* inTime(put("k", `${step}`))
        yield* TestClock.adjust(10_000)
      }
      expect(waiting.pollUnsafe()?._tag).toBe("Success")
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )
})
