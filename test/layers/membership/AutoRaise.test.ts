/** SPEC §15: an older store raises itself, and a raise that cannot finish stops nothing. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import {
  ClusterAdmin,
  defaultSettings,
  KekProviderNone,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Sealog
} from "../../../src/index.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { MemoryDatabase, MovableNode, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import { kek } from "../../support/MemoryNode.ts"

const nodeName = NodeName.make("n1")
const quiet = Layer.succeed(References.MinimumLogLevel, "None")
const level = Effect.map(NodeStatus.status, (status) => status.level)
const database = () => SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })

const singleNodes = {
  Sealog: (directory) => Sealog.layerKv({ directory, nodeName }),
  Member: (directory) => Member.layerKv({ directory, nodeName }),
  "Member in memory": () =>
    Member.layerKvMemory({ cluster: new MemoryCluster([nodeName]), nodeName }),
  SharedNode: () => Layer.provide(SharedNode.layerKv(), database()),
  MovableNode: (directory) =>
    Layer.provide(MovableNode.layerKv({ directory, nodeName }), database())
}

describe.each(Object.entries(singleNodes))("a single node (layer: %s)", (_, nodeIn) => {
  it.effect("begins at the newest level", () =>
    Effect.gen(function* () {
      const node = nodeIn(yield* TemporaryDirectory.make("raise"))
      expect(yield* Effect.provide(level, node)).toBe(Level.newest)
    }).pipe(Effect.provide([KekProviderNone.layer, quiet]))
  )

  // The test clock stands still, so the background task has no part in this.
  it.effect.each([
    ["plaintext", Level.first, KekProviderNone.layer],
    ["encrypted", Level.sealedNames, kek()]
  ] as const)("raises an older %s store before the first call", ([, old, provider]) =>
    Effect.gen(function* () {
      const node = Layer.provide(nodeIn(yield* TemporaryDirectory.make("raise")), provider)
      const before = Effect.provide(Effect.andThen(Kv.put("a", "1"), level), node)
      expect(yield* Effect.provideService(before, LevelLimit, old)).toBe(old)
      const after = Effect.all([level, Kv.getText("a"), Kv.put("b", "2", { ttl: "1 hour" })])
      expect(yield* Effect.provide(after, node)).toMatchObject([
        Level.automatic,
        "1",
        { revision: 2 }
      ])
    }).pipe(Effect.provide(quiet))
  )
})

it.effect(
  "a single node on a full disk serves at its old level, and rises once there is room",
  () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const node = Sealog.layerKvMemory({ disk, nodeName })
      yield* Kv.put("a", "1").pipe(Effect.provide(node), Effect.provideService(LevelLimit, 1))
      const { freeBytes } = disk
      disk.freeBytes = defaultSettings.freeBytesHalt + 1024 * 1024
      yield* Effect.gen(function* () {
        const { read } = yield* NodeStatus
        yield* inTime(Effect.sleep("5 seconds"))
        expect([read().level, yield* Kv.getText("a")]).toEqual([Level.first, "1"])
        disk.freeBytes = freeBytes
        yield* until(() => read().level === Level.automatic)
        yield* inTime(Effect.sleep("10 seconds"))
        expect(read().level, "the previous release can still open the store").toBe(12)
      }).pipe(Effect.provide(node))
    }).pipe(Effect.provide([KekProviderNone.layer, quiet]))
)

/** Three members of the first level, of which n1 and n2 have been restarted with this release. */
const withMemberDown = Effect.gen(function* () {
  const cluster = new MemoryCluster(["n1", "n2", "n3"])
  const start = (name: string) =>
    Layer.build(Member.layerKvMemory({ cluster, nodeName: NodeName.make(name) }))
  const scope = yield* Scope.make()
  const old = Effect.forEach(["n1", "n2", "n3"], start, { concurrency: 3 }).pipe(
    Scope.provide(scope),
    Effect.provideService(LevelLimit, Level.first)
  )
  const [first] = yield* inTime(old)
  yield* inTime(Effect.provide(Effect.andThen(Kv.put("a", "1"), Effect.sleep(1_000)), first))
  yield* inTime(Scope.close(scope, Exit.void))
  const [n1] = yield* inTime(Effect.all([start("n1"), start("n2")], { concurrency: 2 }))
  return { n1, levelNow: () => Context.get(n1, NodeStatus).read().level, start }
})

describe("a cluster with a member that is down", () => {
  const provided = Effect.provide([KekProviderNone.layer, quiet])

  it.effect("serves at its old level, and rises by itself when the member returns", () =>
    Effect.gen(function* () {
      const { levelNow, n1, start } = yield* withMemberDown
      yield* inTime(Effect.sleep("20 seconds"))
      yield* inTime(Effect.provide(Kv.put("b", "2"), n1))
      expect(levelNow()).toBe(Level.first)
      yield* inTime(start("n3"))
      yield* until(() => levelNow() === Level.automatic)
      expect(yield* inTime(Effect.provide(Kv.getText("a"), n1))).toBe("1")
    }).pipe(provided)
  )

  it.effect("rises once that member is removed", () =>
    Effect.gen(function* () {
      const { levelNow, n1 } = yield* withMemberDown
      yield* inTime(Context.get(n1, ClusterAdmin).remove(NodeName.make("n3")))
      yield* until(() => levelNow() === Level.automatic)
    }).pipe(provided)
  )

  it.effect("makes raiseLevel name that member, or succeed if it returns during the wait", () =>
    Effect.gen(function* () {
      const { n1, start } = yield* withMemberDown
      const { raiseLevel } = Context.get(n1, ClusterAdmin)
      expect(yield* inTime(Effect.flip(raiseLevel))).toMatchObject({
        _tag: "CapabilityCheckFailed",
        level: Level.first,
        nodes: [{ nodeName: "n3" }]
      })
      const waiting = yield* Effect.forkChild(raiseLevel)
      yield* inTime(Effect.andThen(Effect.sleep("6 seconds"), start("n3")))
      expect(yield* inTime(Fiber.join(waiting))).toMatchObject({ level: Level.automatic })
    }).pipe(provided)
  )
})
