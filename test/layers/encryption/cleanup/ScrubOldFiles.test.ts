/** SPEC §18: a scrub does not succeed while an old state file is still on the node's disk. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import * as DiskScan from "../../../../scripts/processes/DiskScan.ts"
import type { NodeName } from "../../../../src/domain/Ids.ts"
import { DataDirectoryFailure } from "../../../../src/domain/storage/Errors.ts"
import * as ScrubLive from "../../../../src/layers/encryption/cleanup/ScrubLive.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Scrub } from "../../../../src/services/encryption/Scrub.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { start } from "../../../support/Fibers.ts"
import { inTime, until } from "../../../support/FrontedCluster.ts"
import { lmdbNode } from "../../../support/LmdbNode.ts"
import { kek, memoryNode } from "../../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready } from "../../../support/NodeCalls.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-old-files-"))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const canary = "this was written in plaintext"
const scrub = Effect.flatMap(Scrub, ({ run }) => run({ again: false }))
const generationsIn = (directory: string) => readdirSync(join(directory, "state"))

const nodeIn = (directory: string) =>
  lmdbNode({ directory, nodeName: "n1" as NodeName }).pipe(
    Layer.provide(kek()),
    Layer.provide(Logger.layer([]))
  )

const encrypted = Effect.gen(function* () {
  yield* ready
  yield* put("a", canary)
  yield* enableStorage
  yield* cutOver
  yield* put("a", "sealed")
})

/** Scrubs with a state store whose removal of old states is replaced by `removal`. */
const scrubWith = (removal: StateStore["Service"]["removeOld"], copyMillis = 0) =>
  Effect.flatMap(StateStore, (store) =>
    scrub.pipe(
      Effect.provide(Layer.fresh(ScrubLive.layer)),
      Effect.provideService(StateStore, {
        ...store,
        removeOld: removal,
        stage: Effect.delay(store.stage, copyMillis)
      })
    )
  )

describe("the old state file after a scrub", () => {
  it.live("is gone when the scrub returns, even if a reader held the file open", () => {
    const directory = join(root, "read")
    return Effect.gen(function* () {
      yield* encrypted
      const log = yield* RaftLogStore
      const reading = yield* Scope.make()
      yield* Scope.provide((yield* StateStore).snapshot, reading)
      const atReturn = yield* start(Effect.map(scrub, () => generationsIn(directory)))
      // The log is copied last. After that, only the reader keeps the scrub from returning.
      while (log.writtenAnew() === undefined) yield* put("b", "during the scrub")
      for (let at = 0; at < 20; at++) yield* put("b", "after the copy")
      expect(generationsIn(directory)).toContain("0")
      yield* Scope.close(reading, Exit.void)
      expect(yield* Fiber.join(atReturn)).toEqual(["1"])
      const found = yield* Effect.promise(() => DiskScan.scan(directory, [canary]))
      expect(found).toEqual([{ inLog: false, inState: false }])
    }).pipe(Effect.provide(nodeIn(directory)))
  })

  it.live("is removed by the next scrub if the first removal left it behind", () => {
    const directory = join(root, "left")
    return Effect.gen(function* () {
      yield* encrypted
      yield* scrub
      mkdirSync(join(directory, "state/0"), { recursive: true })
      writeFileSync(join(directory, "state/0/data.mdb"), canary)
      expect((yield* scrub).wasClean).toBe(true)
      expect(generationsIn(directory)).toEqual(["1"])
    }).pipe(Effect.provide(nodeIn(directory)))
  })

  it.effect("fails the scrub if it cannot be removed, and the node keeps serving", () =>
    Effect.gen(function* () {
      yield* inTime(encrypted)
      const cause = new Error("read-only")
      const failure = new DataDirectoryFailure({ directory: "d", operation: "remove", cause })
      const refused = yield* inTime(Effect.flip(scrubWith(Effect.fail(failure))))
      expect(refused).toMatchObject({ _tag: "ScrubNotDone", reason: "disk" })
      expect(refused.message).toContain("read-only")
      expect(yield* inTime(get("a"))).toBe("sealed")
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("may take longer to remove on a disk that made the copy slow", () =>
    Effect.gen(function* () {
      yield* inTime(encrypted)
      const waiting = yield* start(scrubWith(Effect.sleep(70_000), 20_000))
      for (let step = 0; step < 200 && waiting.pollUnsafe() === undefined; step++)
        yield* TestClock.adjust(1_000)
      expect((yield* inTime(Fiber.join(waiting))).wasClean).toBe(false)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("fails the scrub if a reader never releases it", () =>
    Effect.gen(function* () {
      yield* inTime(encrypted)
      const log = yield* RaftLogStore
      const waiting = yield* start(Effect.flip(scrubWith(Effect.never)))
      yield* until(() => log.writtenAnew() !== undefined)
      const node = yield* NodeStatus
      yield* until(() => node.read().scrubWaitsFor === "readers")
      yield* TestClock.adjust("1 minute")
      const refused = yield* inTime(Fiber.join(waiting))
      expect(refused).toMatchObject({ _tag: "ScrubNotDone", reason: "disk" })
      expect(refused.message).toContain("still reads")
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )
})
