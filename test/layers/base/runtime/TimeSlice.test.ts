/** Long work gives the thread back, by its time at work and not before. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import * as TimeSlice from "../../../../src/layers/base/runtime/TimeSlice.ts"
import * as LogEnvironmentMemory from "../../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../../src/layers/storage/StateStoreMemory.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { entriesOf, put, ready } from "../../../support/NodeCalls.ts"
import { fill, groupId, openSource, stateAt } from "../../../support/SnapshotStates.ts"

/** Each look at it takes so long. */
const slowClock = Effect.map(Clock.Clock, (clock) => {
  const slow = { millisPerLook: 1 }
  let nanos = 0n
  const monotonicTimeNanosUnsafe = () => {
    nanos += BigInt(slow.millisPerLook * 1e6)
    return nanos
  }
  return { slow, clock: { ...clock, monotonicTimeNanosUnsafe } satisfies Clock.Clock }
})

/** Does another fibre run meanwhile? */
const givesWay = (effect: Effect.Effect<void>) =>
  Effect.gen(function* () {
    let hasRun = false
    const other = yield* Effect.forkChild(
      Effect.sync(() => {
        hasRun = true
      })
    )
    yield* effect
    const gaveWay = hasRun
    yield* Fiber.join(other)
    return gaveWay
  })

describe("TimeSlice, which splits up long synchronous work,", () => {
  it.effect(
    "yields to other fibers once the work has used up its time slice, and then starts a new slice",
    () =>
      Effect.gen(function* () {
        const { clock, slow } = yield* slowClock
        slow.millisPerLook = TimeSlice.workMillisMax / 2
        const turn = new TimeSlice.TimeSlice(clock)
        const looks = turn.portion((isOver) => [isOver(), isOver(), isOver()])
        expect(looks).toEqual([false, true, true])
        expect(yield* givesWay(turn.pause)).toBe(true)
        expect(yield* givesWay(turn.pause)).toBe(false)
        turn.portion(() => {})
        expect(yield* givesWay(turn.pause), "half the time").toBe(false)
        turn.portion(() => {})
        expect(yield* givesWay(turn.pause), "what is left of it").toBe(true)
      })
  )

  it.effect("does not yield to other fibers if the work has taken no time", () =>
    Effect.gen(function* () {
      const turn = yield* TimeSlice.make
      for (let portions = 0; portions < 100; portions++) turn.portion(() => {})
      expect(yield* givesWay(turn.pause)).toBe(false)
    })
  )

  it.effect("lets other fibers run while a starting node replays a long log", () => {
    const disk = new MemoryDisk()
    const filled = Effect.gen(function* () {
      yield* ready
      // The disk keeps only a few more than 60 commits unflushed.
      disk.flush()
      for (let at = 0; at < 60; at++) yield* put("k", `${at}`)
      return (yield* entriesOf).at(-1)!.index
    }).pipe(Effect.provide(memoryNode({ disk })))
    const seenUntil = (last: LogIndex) =>
      Effect.gen(function* () {
        const applier = yield* Applier
        const positions = new Set<LogIndex>()
        while (applier.position.index < last) {
          positions.add(applier.position.index)
          yield* Effect.yieldNow
        }
        return positions
      }).pipe(Effect.provide(memoryNode({ disk })))
    return Effect.gen(function* () {
      const last = yield* filled
      disk.crash({ keptCommits: 0 })
      const { clock } = yield* slowClock
      const positions = yield* Effect.provideService(seenUntil(last), Clock.Clock, clock)
      expect(positions.size, "ten entries at a time").toBeGreaterThanOrEqual(5)
    })
  })
})

describe("the sender of a snapshot", () => {
  const disk = new MemoryDisk()
  const stores = Layer.provide(
    StateStoreMemory.layer({ disk }),
    LogEnvironmentMemory.layer({ disk, groupId })
  )

  it.live("lets the event loop run, even if its socket takes every chunk at once", () =>
    Effect.gen(function* () {
      const { clock, slow } = yield* slowClock
      slow.millisPerLook = TimeSlice.workMillisMax
      yield* fill(stateAt(9, 3), { count: 700, valueBytes: 2_000 })
      const { bytes } = (yield* openSource)!
      let turns = 0
      const turnsAtChunk: Array<number> = []
      // After a write that completes at once, Node emits `drain` within the same turn of the event loop.
      const write = () =>
        Effect.callback<void>((resume) => {
          turnsAtChunk.push(turns)
          setImmediate(() => turns++)
          process.nextTick(resume, Effect.void)
        })
      yield* Effect.provideService(Stream.runForEach(bytes, write), Clock.Clock, clock)
      expect(turnsAtChunk.length).toBeGreaterThan(5)
      expect(turnsAtChunk).toEqual([...turnsAtChunk.keys()])
    }).pipe(Effect.provide(stores))
  )
})
