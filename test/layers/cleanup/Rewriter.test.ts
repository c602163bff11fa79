/** SPEC §18: a rewrite continues on its own, across restarts and rotations, until no plaintext remains. */
import { performance } from "node:perf_hooks"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as TestClock from "effect/testing/TestClock"
import { onTestFinished, vi } from "vitest"
import * as Value from "../../../src/domain/kv/Value.ts"
import * as Payload from "../../../src/domain/log/Payload.ts"
import * as ProposalEnvelope from "../../../src/domain/log/ProposalEnvelope.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { QuiescenceBarrier } from "../../../src/services/cutover/QuiescenceBarrier.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { NodeConfig } from "../../../src/services/node/NodeConfig.ts"
import { Watch } from "../../../src/services/requests/Watch.ts"
import { LogLines } from "../../support/LogLines.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { enableStorage, entriesOf, get, put, ready, status } from "../../support/NodeCalls.ts"

const rewrite = Effect.flatMap(EncryptionAdmin, (admin) => admin.rewrite)
const rotate = Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek({ purpose: "storage" }))
const progress = Effect.map(status, (answer) => answer.rewrite)

const clearCount = (disk: MemoryDisk) =>
  disk.tables.kv.range({}).filter(({ value }) => {
    const header = Value.decode(value)
    return header._tag === "Failure" || !header.success.isSealed
  }).length

/** Advances the clock one second at a time until the rewrite ends. */
const rewriteEnd = Effect.gen(function* () {
  for (let second = 0; (yield* progress)?.endedIndex === 0; second++) {
    expect(second).toBeLessThan(60)
    yield* TestClock.adjust("1 second")
  }
  return yield* progress
})

/** Lets the write in flight end, so that the node can close. */
const quicken = (disk: MemoryDisk) =>
  Effect.suspend(() => {
    disk.logWriteMillis = 0
    return TestClock.adjust(10)
  })

describe("the rewrite that encrypts existing values", () => {
  it.effect(
    "is refused until the storage envelope is enabled, and a second request does not start it again",
    () =>
      Effect.gen(function* () {
        yield* ready
        expect(yield* Effect.flip(rewrite)).toMatchObject({ _tag: "StorageEnvelopeNotEnabled" })
        yield* enableStorage
        const firstAnswer = yield* rewrite
        expect(firstAnswer.wasAlreadyBegun).toBe(false)
        expect(yield* rewrite).toEqual({ ...firstAnswer, wasAlreadyBegun: true })
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("runs to its end without pausing between steps if the node is idle", () =>
    Effect.gen(function* () {
      yield* ready
      for (let at = 0; at < 20; at++) yield* put(`k${at}`, "v".repeat(100_000))
      yield* enableStorage
      yield* rewrite
      for (let turn = 0; (yield* progress)?.endedIndex === 0; turn++) {
        expect(turn).toBeLessThan(1_000)
        yield* Effect.yieldNow
      }
      expect(yield* progress).toMatchObject({ seenCount: 20 })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "covers up to 1 MiB of large values per log entry, but only 256 KiB of small values",
    () =>
      Effect.gen(function* () {
        yield* ready
        for (let at = 0; at < 25; at++) yield* put(`large${at}`, "v".repeat(100_000))
        const puts = Array.from({ length: 900 }, (_, at) => put(`small${at}`, "v".repeat(1_900)))
        yield* Effect.all(puts, { concurrency: 100 })
        yield* enableStorage
        yield* rewrite
        yield* rewriteEnd
        const stepKibibytes = (yield* entriesOf)
          .filter(({ kind }) => kind === "normal")
          .map(({ data }) => Result.getOrThrow(Payload.decode(ProposalEnvelope.bodyOf(data)!)))
          .flatMap((payload) => (payload._tag === "Reseal" ? [payload.bytesMax / 1_024] : []))
        expect(stepKibibytes.slice(0, 6)).toEqual([256, 1_024, 1_024, 1_024, 256, 256])
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("finishes despite constant writes, and the node logs RewriteEnded", () => {
    const lines = new LogLines()
    return Effect.gen(function* () {
      yield* ready
      yield* (yield* Watch).keep({})
      for (let at = 0; at < 30; at++) yield* put(`k${at}`, "before")
      yield* enableStorage
      // Ten writes run between two steps. They add new keys, and changes that are kept for watchers.
      let count = 0
      const write = Effect.suspend(() => put(`new${count++}`, "v"))
      yield* Effect.forkScoped(Effect.forever(Effect.andThen(write, Effect.sleep("1 milli"))))
      const { keyId } = yield* rewrite
      for (let millis = 0; (yield* progress)?.endedIndex === 0; millis++) {
        expect(millis).toBeLessThan(2_000)
        yield* TestClock.adjust("1 milli")
      }
      const { endedIndex: index, rowCount, seenCount } = (yield* progress)!
      expect(rowCount).toBeGreaterThanOrEqual(seenCount)
      expect(lines.of("RewriteEnded")).toMatchObject([{ keyId, index, seenCount }])
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), loggers: [lines.logger] })))
  })

  it.effect("overtakes clients that add keys between the keys in plaintext", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* ready
      const value = "v".repeat(8_000)
      const puts = Array.from({ length: 400 }, (_, at) => put(`k${1_000 + at}`, value))
      yield* Effect.all(puts, { concurrency: 100 })
      yield* enableStorage
      disk.logWriteMillis = 10
      let count = 0
      const write = Effect.suspend(() => put(`k${1_000 + ((37 * count) % 400)}/${count++}`, value))
      const writer = Effect.replicateEffect(Effect.forever(write), 64, { concurrency: "unbounded" })
      yield* Effect.forkScoped(writer)
      yield* Effect.forkScoped(rewrite)
      while (!(yield* progress)?.endedIndex) {
        expect(count).toBeLessThan(4_000)
        yield* TestClock.adjust(10)
      }
      expect(clearCount(disk)).toBe(0)
    }).pipe(Effect.scoped, Effect.ensuring(quicken(disk)), Effect.provide(memoryNode({ disk })))
  })

  // The leader reads the event loop's idle time only on the real clock.
  it.live("lets several steps share a commit if the thread is idle for most of the time", () => {
    const disk = new MemoryDisk()
    const loop = vi.spyOn(performance, "eventLoopUtilization")
    loop.mockImplementation(() => ({ idle: 0.9 * performance.now(), active: 0, utilization: 0 }))
    onTestFinished(() => loop.mockRestore())
    return Effect.gen(function* () {
      yield* ready
      for (let at = 0; at < 24; at++) yield* put(`k${at}`, "v".repeat(2 ** 20))
      yield* enableStorage
      const { index } = yield* rewrite
      const commitCount = () => disk.journal.filter((one) => one.environment === "log").length
      const countBefore = commitCount()
      while ((yield* progress)?.endedIndex === 0) yield* Effect.sleep(20)
      const stepCount = (yield* progress)!.endedIndex - index
      expect(stepCount).toBeGreaterThan(24)
      expect(commitCount() - countBefore).toBeLessThan(stepCount / 2)
    }).pipe(Effect.provide(memoryNode({ disk })))
  })

  it.effect(
    "finishes under the new storage DEK, leaving no plaintext value, after a crash midway and a DEK rotation",
    () => {
      const disk = new MemoryDisk()
      const values = Array.from({ length: 3_000 }, (_, at) => [`k${at}`, `value ${at}`] as const)
      return Effect.gen(function* () {
        yield* Effect.gen(function* () {
          yield* ready
          for (const [key, value] of values) yield* put(key, value)
          yield* enableStorage
          yield* rewrite
          while ((yield* progress)?.seenCount === 0) yield* Effect.yieldNow
          expect((yield* progress)?.endedIndex).toBe(0)
        }).pipe(Effect.provide(memoryNode({ disk })))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          yield* ready
          const { keyId } = yield* rotate
          expect(yield* rewriteEnd).toMatchObject({ keyId })
          expect(clearCount(disk)).toBe(0)
          for (const [key, value] of values) expect(yield* get(key)).toBe(value)
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
    }
  )

  it.effect.each(["a cutover", "low space"])(
    "pauses while it is blocked by %s, and finishes afterwards",
    (obstacle) =>
      Effect.gen(function* () {
        const disk = new MemoryDisk()
        const { freeBytes } = disk
        yield* Effect.gen(function* () {
          const barrier = yield* QuiescenceBarrier
          const { freeBytesMin } = yield* NodeConfig
          yield* Effect.all([ready, put("k", "v"), enableStorage, rewrite])
          if (obstacle === "a cutover") barrier.close()
          else disk.freeBytes = freeBytesMin - 1
          yield* TestClock.adjust("5 seconds")
          expect(yield* progress).toMatchObject({ endedIndex: 0 })
          barrier.open()
          disk.freeBytes = freeBytes
          yield* rewriteEnd
          expect(clearCount(disk)).toBe(0)
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
  )
})
