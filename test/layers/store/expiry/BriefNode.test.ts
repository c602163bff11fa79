/** SPEC §28: due keys are deleted however briefly a node is open. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { Kv, MemoryDisk, NodeName, NodeStatus, Sealog } from "../../../../src/index.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import { kek } from "../../../support/MemoryNode.ts"

const onDisk = Sealog.layerKvMemory({
  disk: new MemoryDisk(),
  nodeName: NodeName.make("n1"),
  beginSealed: true
})
const inDatabase = Layer.provide(
  SharedNode.layerKv({ sealing: "required" }),
  SharedLogMemory.layer({ database: new MemoryDatabase(), log: "log" })
)

it.effect.each([
  { name: "its own log", node: onDisk },
  { name: "a log in a database", node: inDatabase }
])("a job that opens $name for one put leaves no due keys of earlier runs", ({ node }) =>
  Effect.gen(function* () {
    const open = Effect.provide(Layer.provide(node, kek()))
    for (const key of ["a", "b", "c", "d"]) {
      yield* TestClock.adjust("1 minute")
      yield* open(Kv.put(key, "1", { ttl: "30 seconds" }))
    }
    expect(yield* open(NodeStatus.useSync(({ read }) => read().keyCount))).toBe(1)
  })
)
