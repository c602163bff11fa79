/** SPEC §18: a rewrite is one entry, and ends on a node when that node has copied its state. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as TestClock from "effect/testing/TestClock"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { RewriteStatus } from "../../../../src/domain/server/api/AdminApi.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Rewriter } from "../../../../src/services/encryption/Rewriter.ts"
import { Scrub } from "../../../../src/services/encryption/Scrub.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import {
  beginRewriteInSteps,
  cutOver,
  enableStorage,
  entriesOf,
  get,
  orderRewrite,
  put,
  ready,
  status
} from "../../../support/NodeCalls.ts"

const rewrite = orderRewrite
const copy = inTime(Scrub.use(({ run }) => run({ again: false })))
const rotate = Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek({ purpose: "storage" }))
const progress = Effect.map(status, (answer) => answer.rewrite)

const clearCount = (disk: MemoryDisk) =>
  disk.tables.kv.range({}).filter(({ value }) => {
    const header = Value.decode(value)
    return header._tag === "Failure" || !header.success.isSealed
  }).length

const values = Array.from(
  { length: 600 },
  (_, at) => [`k${at}`, `value ${at}`.padEnd(2_000)] as const
)
const encryptedLate = Effect.gen(function* () {
  yield* ready
  yield* Effect.forEach(values, ([key, value]) => put(key, value), { concurrency: 100 })
  yield* inTime(Effect.andThen(enableStorage, cutOver))
})

/** Runs `afterPage` for each page of values that a copy writes. */
const duringCopy = (afterPage: Effect.Effect<unknown>) =>
  Effect.map(StateStore, (store) => {
    const stage = Effect.map(store.stage, (staging) => {
      const write = staging.write.bind(staging)
      const writeAndWait: typeof write = (rows) =>
        Effect.tap(write(rows), rows[0]?.table === "kv" ? afterPage : Effect.void)
      return Object.assign(staging, { write: writeAndWait })
    })
    Object.assign(store, { stage })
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

  it.effect("is one entry, and the node reports its end only after the copy", () => {
    const [disk, lines] = [new MemoryDisk(), new LogLines()]
    return Effect.gen(function* () {
      yield* encryptedLate
      const { index, keyId } = yield* rewrite
      yield* TestClock.adjust("5 seconds")
      expect((yield* entriesOf).at(-1)?.index).toBe(index)
      expect(yield* progress).toMatchObject({ isByCopy: true, endedIndex: 0, seenCount: 0 })
      expect([clearCount(disk), lines.of("RewriteEnded")]).toEqual([values.length, []])
      const { status } = yield* Rewriter
      const statuses: Array<RewriteStatus> = []
      yield* duringCopy(Effect.sync(() => statuses.push(status()!)))
      yield* copy
      expect(new Set(statuses.map(({ endedIndex }) => endedIndex))).toEqual(new Set([0]))
      expect(statuses.at(-1)!.seenCount).toBeGreaterThan(statuses[0]!.seenCount)
      expect(yield* progress).toMatchObject({ endedIndex: index })
      yield* inTime(Scrub.use(({ run }) => run({ again: true })))
      expect([clearCount(disk), lines.of("RewriteEnded")]).toMatchObject([0, [{ keyId, index }]])
    }).pipe(Effect.provide(memoryNode({ disk, loggers: [lines.logger] })))
  })

  it.effect("is not ended by a copy that began before its entry", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* encryptedLate
      const { begin } = yield* Rewriter
      yield* duringCopy(Effect.asVoid(yield* Effect.cached(Effect.orDie(begin))))
      yield* copy
      expect(clearCount(disk)).toBeGreaterThan(0)
      expect(yield* progress).toMatchObject({ endedIndex: 0 })
      expect(yield* copy).toMatchObject({ wasClean: false })
      expect(clearCount(disk)).toBe(0)
    }).pipe(Effect.provide(memoryNode({ disk })))
  })

  it.effect(
    "ends under its own key, leaving no plaintext value, after a crash during the copy and a rotation",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        const { index, keyId } = yield* Effect.gen(function* () {
          yield* encryptedLate
          const begun = yield* rewrite
          const isCopying = yield* Latch.make()
          yield* duringCopy(Effect.andThen(isCopying.open, Effect.never))
          const scrub = Scrub.use(({ run }) => run({ again: false }))
          yield* inTime(Effect.raceFirst(scrub, isCopying.await))
          return begun
        }).pipe(Effect.provide(memoryNode({ disk })))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          yield* ready
          expect(yield* progress).toMatchObject({ keyId, endedIndex: 0 })
          yield* inTime(Effect.andThen((yield* RaftEngine).sealingReady, rotate))
          yield* copy
          expect(yield* progress).toMatchObject({ keyId, endedIndex: index })
          const { values: found } = yield* inTime(Audit.use(({ read }) => read))
          expect(found).toMatchObject({ clearCount: 0, sealed: [{ keyId, count: values.length }] })
          for (const [key, value] of values) expect(yield* get(key)).toBe(value)
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
    }
  )

  it.effect("ends a rewrite that an earlier release began in steps, by raising the level", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* Effect.andThen(encryptedLate, beginRewriteInSteps).pipe(
        Effect.provide(memoryNode({ disk, level: Level.automatic }))
      )
      yield* Effect.gen(function* () {
        yield* Effect.andThen(ready, TestClock.adjust("5 seconds"))
        expect(yield* progress).toMatchObject({ endedIndex: 0, seenCount: 0 })
        expect(yield* progress).not.toHaveProperty("isByCopy")
        const { index } = yield* inTime(rewrite)
        yield* copy
        expect(yield* progress).toMatchObject({ isByCopy: true, endedIndex: index })
        expect(clearCount(disk)).toBe(0)
      }).pipe(Effect.provide(memoryNode({ disk })))
    })
  })
})
