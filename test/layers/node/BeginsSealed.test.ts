/** `beginSealed` works in every assembly that a program can choose. */

import { readdirSync } from "node:fs"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { Scanner } from "../../../scripts/processes/Scanner.ts"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import {
  KekProvider,
  KekProviderNone,
  KvStore,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Sealog
} from "../../../src/index.ts"
import * as CsprngNode from "../../../src/layers/node/CsprngNode.ts"
import * as MovableNode from "../../../src/layers/node/MovableNode.ts"
import * as NodeParts from "../../../src/layers/node/NodeParts.ts"
import * as NodeWithParts from "../../../src/layers/node/NodeWithParts.ts"
import * as SharedNode from "../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { kek } from "../../support/MemoryNode.ts"
import { put } from "../../support/NodeCalls.ts"

const nodeName = NodeName.make("n1")
const quiet = Layer.succeed(References.MinimumLogLevel, "None")
const parts = Layer.provide(NodeParts.layer, CsprngNode.layer)

type Assembly = (
  begins: { readonly beginSealed?: boolean },
  directory: string
) => Layer.Layer<KvStore | NodeStatus, unknown, KekProvider>

const database = () => SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })

const assemblies: ReadonlyArray<readonly [string, Assembly]> = [
  ["Sealog", (begins, directory) => Sealog.layerKv({ nodeName, directory, ...begins })],
  [
    "Sealog, in memory",
    (begins) => Sealog.layerKvMemory({ nodeName, disk: new MemoryDisk(), ...begins })
  ],
  [
    "NodeWithParts",
    (begins, directory) =>
      Layer.provide(NodeWithParts.layerKv({ nodeName, directory, ...begins }), parts)
  ],
  [
    "NodeWithParts, in memory",
    (begins) =>
      Layer.provide(
        NodeWithParts.layerKvMemory({ nodeName, disk: new MemoryDisk(), ...begins }),
        parts
      )
  ],
  ["SharedNode", (begins) => Layer.provide(SharedNode.layerKv(begins), database())],
  [
    "MovableNode",
    (begins, directory) =>
      Layer.provide(MovableNode.layerKv({ nodeName, directory, ...begins }), database())
  ],
  ["Member", (begins, directory) => Member.layerKv({ nodeName, directory, ...begins })],
  [
    "Member, in memory",
    (begins) =>
      Member.layerKvMemory({
        nodeName,
        cluster: new MemoryCluster([nodeName]),
        ...begins
      })
  ]
]

const phaseOf = (assembly: Assembly, begins: Parameters<Assembly>[0]) =>
  Effect.gen(function* () {
    const directory = yield* TemporaryDirectory.make("begins-sealed")
    const written = Effect.gen(function* () {
      yield* (yield* KvStore).put(Buffer.from("a"), Buffer.from("b"))
      return (yield* NodeStatus).read().phase
    })
    return yield* Effect.provide(
      written,
      Layer.provide(assembly(begins, directory), [kek(), quiet])
    )
  }).pipe(Effect.scoped)

describe.each(assemblies)("a new cluster (layer: %s)", (_, assembly) => {
  it.live("starts fully encrypted (phase 2) with a KEK, unless `beginSealed` is false", () =>
    Effect.gen(function* () {
      assert.strictEqual(yield* phaseOf(assembly, { beginSealed: false }), 0)
      assert.strictEqual(yield* phaseOf(assembly, {}), 2)
      assert.strictEqual(yield* phaseOf(assembly, { beginSealed: true }), 2)
    })
  )

  it.live("refuses to start with `beginSealed` if no KEK is configured", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("begins-sealed")
      const node = assembly({ beginSealed: true }, directory)
      const opened = Layer.build(Layer.provide(node, [KekProviderNone.layer, quiet]))
      const failure = yield* Effect.flip(opened)
      assert.deepInclude(failure as object, { _tag: "SettingRefused", setting: "beginSealed" })
      assert.deepStrictEqual(readdirSync(directory), [])
    }).pipe(Effect.scoped)
  )

  it.live("refuses to start with `beginSealed` if a custom KekProvider returns no KEK", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("begins-sealed")
      const source = "our key service"
      const provider = Layer.succeed(KekProvider, { source, load: Effect.undefined })
      const node = assembly({ beginSealed: true }, directory)
      const failure = yield* Effect.flip(
        Effect.scoped(Layer.build(Layer.provide(node, [provider, quiet])))
      )
      assert.deepInclude(failure as object, { _tag: "KekUnavailable", source, reason: "missing" })
      // The refused start has founded no plaintext cluster in the directory.
      const phase = Effect.map(NodeStatus, (status) => status.read().phase)
      const restarted = Layer.provide(node, [kek(), quiet])
      assert.strictEqual(yield* Effect.provide(Effect.andThen(put("a", "b"), phase), restarted), 2)
    }).pipe(Effect.scoped)
  )

  it.live("writes no plaintext key name to disk if it starts with `beginSealed`", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("begins-sealed")
      const name = "qzjxkvwp-ytrmnbhg"
      const written = Effect.gen(function* () {
        yield* (yield* KvStore).put(Buffer.from(name), Buffer.from("b"))
        return (yield* NodeStatus).read().level
      })
      const node = Layer.provide(assembly({ beginSealed: true }, directory), [kek(), quiet])
      const level = yield* Effect.provide(written, node)
      // The assemblies in memory leave the directory empty.
      const hasFiles = readdirSync(directory).length > 0
      if (hasFiles) assert.deepStrictEqual(new Scanner([name]).searchDirectory(directory), [])
      assert.isAtLeast(level ?? 0, Level.sealedNames)
    }).pipe(Effect.scoped)
  )
})
