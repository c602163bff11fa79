/** SPEC §6: the leader automatically replaces a key that has reached its limit of seals. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { enableStorage, put, raiseLevel, ready, status } from "../../../support/NodeCalls.ts"

const activeStorage = Effect.map(
  status,
  ({ keys }) => keys.find(({ isActive, purpose }) => isActive && purpose === "storage")!
)

it.effect(
  "a data key is rotated once it has encrypted `keySealsMax` times, and the count restarts for the new key",
  () =>
    Effect.gen(function* () {
      yield* ready
      yield* enableStorage
      const before = yield* activeStorage
      for (let at = before.sealCount!; at < 19; at++) yield* put(`k${at}`, "v")
      yield* TestClock.adjust("1 minute")
      expect(yield* activeStorage).toMatchObject({ id: before.id, sealCount: 19 })
      yield* put("one", "more")
      yield* TestClock.adjust("1 minute")
      const after = yield* activeStorage
      expect(after.id).not.toBe(before.id)
      expect(after.sealCount).toBeLessThan(20)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), settings: { keySealsMax: 20 } })))
)

it.effect(
  "a data key gets a creation time once the format level supports it, and is rotated when it is `keyAgeMaxMillis` old",
  () => {
    const disk = new MemoryDisk()
    const lines = new LogLines()
    const settings = { keyAgeMaxMillis: 9 * 60_000 }
    return Effect.gen(function* () {
      yield* ready
      yield* enableStorage
      const before = yield* activeStorage
      expect(before.createdMillis, "below the level that knows it").toBeUndefined()
      yield* TestClock.adjust("3 minutes")
      const warnings = lines.all.filter(({ level }) => level === "Warn")
      expect(warnings, "the operator has nothing to do").toEqual([])
      yield* raiseLevel
      const raisedMillis = yield* Clock.currentTimeMillis
      yield* TestClock.adjust("1 minute")
      const { createdMillis } = yield* activeStorage
      expect(createdMillis).toBe(raisedMillis)
      yield* TestClock.adjust("7 minutes")
      expect(yield* activeStorage).toMatchObject({ id: before.id, createdMillis })
      yield* TestClock.adjust("2 minutes")
      const after = yield* activeStorage
      expect(after.id).not.toBe(before.id)
      expect(after.createdMillis).toBeGreaterThan(createdMillis!)
      const { keys } = yield* status
      expect(keys.find(({ id }) => id === before.id)).toMatchObject({ createdMillis })
      yield* TestClock.adjust("7 minutes")
      expect((yield* status).keys, "both purposes, once").toHaveLength(4)
    }).pipe(
      Effect.provide(
        memoryNode({ disk, settings, loggers: [lines.logger], level: Level.datedKeys - 1 })
      )
    )
  }
)
