/** SPEC §18: a node in memory scrubs itself while it serves requests, and reports what blocks a scrub. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import { keyIdOf } from "../../../src/domain/audit/EntrySealing.ts"
import * as Position from "../../../src/domain/raft/Position.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Scrub } from "../../../src/services/cleanup/Scrub.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { RaftEngine } from "../../../src/services/engine/RaftEngine.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { start } from "../../support/Fibers.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready } from "../../support/NodeCalls.ts"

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

  it.effect(
    "fails with the reason `outpaced` if the log is still too large to copy after its compaction",
    () =>
      Effect.gen(function* () {
        yield* inTime(sealed)
        Object.assign(yield* RaftLogStore, { bytes: () => 49 << 20 })
        expect(yield* inTime(Effect.flip(scrub()))).toMatchObject({ reason: "outpaced" })
        expect((yield* Scrub).readiness().isClean).toBe(false)
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )
})
