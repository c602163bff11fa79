/** A cluster shrinks from three members to one, and its log is then moved to a database. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import { ClusterAdmin, Member, NodeName } from "../../src/index.ts"
import {
  LogMove,
  MemoryDatabase,
  MovableNode,
  SharedLogMemory,
  SharedNode
} from "../../src/shared.ts"
import { kek } from "../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put } from "../support/NodeCalls.ts"
import { places } from "../support/ProcessCluster.ts"

it.live(
  "a cluster that has shrunk to one member can move its log to a database, and keeps all its values",
  () =>
    Effect.gen(function* () {
      const all = yield* places(3)
      const bootstrap = Object.fromEntries(all.map(({ nodeName, peer }) => [nodeName, peer]))
      const members = yield* Scope.make()
      const nodes = yield* Effect.forEach(
        all,
        ({ directory, nodeName }) =>
          Member.layerKv({
            directory,
            nodeName: NodeName.make(nodeName),
            bootstrap,
            beginSealed: false
          }).pipe(Layer.provide(kek()), Layer.build, Scope.provide(members)),
        { concurrency: "unbounded" }
      )
      const [first] = nodes
      yield* Effect.gen(function* () {
        yield* Effect.andThen(enableStorage, cutOver)
        yield* put("a", "of three")
        const admin = yield* ClusterAdmin
        for (const { nodeName } of all.slice(1)) yield* admin.remove(NodeName.make(nodeName))
        yield* put("b", "of one")
      }).pipe(Effect.provideContext(first!))
      yield* Scope.close(members, Exit.void)

      const { directory, nodeName } = all[0]!
      const database = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
      const movable = MovableNode.layerKv({
        directory,
        nodeName: NodeName.make(nodeName),
        beginSealed: false
      })
      yield* Effect.gen(function* () {
        assert.strictEqual(yield* get("b"), "of one")
        yield* (yield* LogMove).move
        yield* put("c", "in a database")
      }).pipe(Effect.provide(movable.pipe(Layer.provide([database, kek()]))))
      const readValues = Effect.all([get("a"), get("b"), get("c")])
      const shared = SharedNode.layerKv({ beginSealed: false }).pipe(
        Layer.provide([database, kek()])
      )
      assert.deepStrictEqual(yield* Effect.provide(readValues, shared), [
        "of three",
        "of one",
        "in a database"
      ])
    }).pipe(Effect.scoped, Effect.provideService(References.MinimumLogLevel, "None"))
)
