/** SPEC §22: changes are kept while somebody watches at any node, and not for ever after. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as History from "../../../src/domain/store/watch/History.ts"
import { Kv, NodeName, Sealog } from "../../../src/index.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { settled } from "../../support/Fibers.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { kek, memoryNode } from "../../support/MemoryNode.ts"
import { put, ready } from "../../support/NodeCalls.ts"

const settings = { historyIdleMillis: 40_000, sessionScanMillis: 1_000 }

it.effect(
  "the change history is dropped after `historyIdleMillis` without watchers, and is recorded again once a new watcher starts",
  () =>
    Effect.gen(function* () {
      yield* ready
      const applied = yield* AppliedState
      const { reader } = yield* StateStore
      const { changes } = Context.get(yield* Layer.build(NodeFront.layer), Watch)
      const watching = yield* Effect.forkScoped(Stream.runDrain(changes({ span: Span.all })))
      yield* settled
      for (let at = 0; at < 5; at++) yield* put("k", `${at}`)
      yield* TestClock.adjust(4 * settings.historyIdleMillis)
      expect(History.isKept(applied.history), "somebody watches").toBe(true)
      yield* Fiber.interrupt(watching)
      yield* TestClock.adjust(1.5 * settings.historyIdleMillis)
      expect(History.isKept(applied.history)).toBe(false)
      yield* put("k", "not kept")
      expect(reader.range("history", {})).toEqual([])
      const next = changes({ span: Span.all }).pipe(Stream.take(1), Stream.runCollect)
      const told = yield* Effect.forkScoped(next)
      yield* settled
      const { revision } = yield* put("k", "kept")
      expect(yield* Fiber.join(told)).toMatchObject([{ revision }])
      expect(applied.history?.since).toBe(revision)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), settings })))
)

/** A watch that ends as soon as it has started. */
const briefWatch = Watch.use(({ changes }) =>
  Stream.runDrain(Stream.take(changes({ span: Span.all, marks: true }), 1))
)

it.effect("the history lasts for `historyIdleMillis` after each watch, however short or long", () =>
  Effect.gen(function* () {
    yield* ready
    const applied = yield* AppliedState
    const { changes } = Context.get(yield* Layer.build(NodeFront.layer), Watch)
    const pass = (share: number) => TestClock.adjust(share * settings.historyIdleMillis)
    for (const watchedShare of [0, 0.03, 0.2, 1.24]) {
      for (const idleShare of [0.01, 0.03, 0.999, 0.1, 0.999]) {
        const watching = yield* Effect.forkScoped(Stream.runDrain(changes({ span: Span.all })))
        yield* settled
        yield* pass(watchedShare)
        yield* Fiber.interrupt(watching)
        yield* pass(idleShare)
        expect(History.isKept(applied.history), `${watchedShare}, ${idleShare}`).toBe(true)
      }
    }
  }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), settings })))
)

it.effect("a watch that starts while the leader turns the history off gets its changes", () => {
  const disk = new MemoryDisk()
  return Effect.gen(function* () {
    yield* ready
    const engine = yield* RaftEngine
    const { changes, keep } = Context.get(yield* Layer.build(NodeFront.layer), Watch)
    yield* keep({})
    const { lastIndex } = engine.status()
    disk.logWriteMillis = 500
    yield* until(() => engine.status().lastIndex > lastIndex, 2 * settings.historyIdleMillis)
    const pull = yield* Stream.toPull(changes({ span: Span.all, marks: true }))
    yield* inTime(pull)
    const { revision } = yield* inTime(put("k", "v"))
    expect(yield* inTime(pull)).toMatchObject([{ revision }])
  }).pipe(Effect.provide(memoryNode({ disk, settings })))
})

const shortDay = { historyIdleMillis: 2_400, sessionScanMillis: 100 }

it.effect("brief watches on a follower keep the history, and cost no log entry", () =>
  Effect.gen(function* () {
    const { at, cluster, followers, leader } = yield* elected({ settings: shortDay })
    const watchAt = (name: string) => inTime(at(name, briefWatch))
    yield* watchAt(followers[0])
    const { history } = cluster.applier(leader)
    for (const name of [...followers, followers[0]]) {
      for (let count = 0; count < 20; count++) {
        yield* TestClock.adjust(100)
        yield* settled
        if (count > 16) yield* watchAt(name)
      }
    }
    // Any entry would have changed `askedIndex`.
    expect(cluster.applier(leader).history).toEqual(history)
    yield* until(() => !History.isKept(cluster.applier(leader).history), 2 * 2_400)
  })
)

it.effect("a member that leads again does not count the idle time of its earlier term", () =>
  Effect.gen(function* () {
    const settings = { historyIdleMillis: 3_000, sessionScanMillis: 2_000 }
    const { at, cluster, followers, leader } = yield* elected({ settings })
    const lead = (name: string) =>
      inTime(
        at(
          name,
          ClusterAdmin.use((admin) => admin.transferLeadership(name as NodeName))
        )
      )
    const passUntil = (millis: number) =>
      Effect.flatMap(Clock.Clock, (clock) => until(() => clock.currentTimeMillisUnsafe() >= millis))
    yield* inTime(at(leader, briefWatch))
    const start = yield* Clock.currentTimeMillis
    // The leadership leaves and returns between two scans, and only the other leader sees this watch.
    yield* passUntil(start + 2_500)
    yield* lead(followers[0])
    yield* inTime(at(followers[0], briefWatch))
    yield* lead(leader)
    yield* passUntil(start + 5_400)
    expect(History.isKept(cluster.applier(leader).history)).toBe(true)
  })
)

describe("with `keepHistoryBytes`", () => {
  const { mebibyte } = Limits
  /** Runs `use` on a node that opens `disk` as a program does, and returns the warnings about the history. */
  const opened = <E>(
    disk: MemoryDisk,
    mebibytes: number,
    use: Effect.Effect<unknown, E, Layer.Success<ReturnType<typeof Sealog.layerKvMemory>>>
  ) => {
    const warnings: Array<string> = []
    const logger = Logger.make(({ logLevel, message }) => {
      if (logLevel === "Warn" && /history/.test(`${message}`)) warnings.push(`${message}`)
    })
    const node = Sealog.layerKvMemory({
      disk,
      beginSealed: true,
      nodeName: NodeName.make("n1"),
      settings: { ...settings, keepHistoryBytes: mebibytes * mebibyte }
    }).pipe(Layer.provide(kek()), Layer.provideMerge(Logger.layer([logger])))
    return Effect.as(Effect.provide(Effect.andThen(use, settled), node), warnings)
  }
  const keep = (mebibytes?: number) =>
    Watch.use(({ keep }) => keep({ bytes: mebibytes && mebibytes * mebibyte }))
  const expectKept = (since: number, mebibytes: number) =>
    Effect.map(Effect.andThen(settled, keep()), (kept) =>
      expect(kept).toEqual({ since, bytes: mebibytes * mebibyte })
    )

  it.effect("the history holds the very first write, and never expires", () =>
    Effect.gen(function* () {
      const use = Effect.all([
        Kv.put("k", "first"),
        TestClock.adjust(3 * settings.historyIdleMillis),
        Kv.put("k", "second"),
        expectKept(1, 16)
      ])
      expect(yield* opened(new MemoryDisk(), 16, use)).toEqual([])
    })
  )

  it.effect("a larger history stays, and a smaller limit is raised with a warning", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* opened(disk, 0, Effect.andThen(keep(), Kv.put("k", "v")))
      expect(yield* opened(disk, 16, expectKept(1, 64))).toEqual([])
      expect(yield* opened(disk, 100, expectKept(1, 100))).toEqual([])
      expect(yield* opened(disk, 16, Effect.andThen(keep(8), expectKept(1, 16)))).toEqual([
        expect.stringContaining("from 8 to 16 MiB")
      ])
      expect(yield* opened(disk, 32, expectKept(1, 32))).toEqual([
        expect.stringContaining("from 16 to 32 MiB")
      ])
    })
  )

  it.effect("a store whose level is too low keeps its history from its raise on", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const low = Level.watchesAndLeases - 1
      const before = Effect.replicateEffect(Effect.andThen(Kv.put("k", "unrecorded"), settled), 3)
      expect(yield* Effect.provideService(opened(disk, 16, before), LevelLimit, low)).toEqual([])
      const after = Effect.all([Kv.put("k", "recorded"), expectKept(4, 16)])
      expect(yield* opened(disk, 16, after)).toEqual([])
    })
  )

  it.effect("a size that the history cannot have is refused", () =>
    Effect.gen(function* () {
      for (const mebibytes of [-1, 7, 65_537]) {
        const refusal = yield* Effect.flip(opened(new MemoryDisk(), mebibytes, Effect.void))
        expect(refusal).toMatchObject({ _tag: "SettingRefused", setting: "keepHistoryBytes" })
      }
    })
  )
})
