/** SPEC §18: data keys rotate however briefly a node is open. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { EncryptionAdmin, Kv, NodeName, Sealog } from "../../../../src/index.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import type { NodeSettingsInput } from "../../../../src/services/node/NodeConfig.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek } from "../../../support/MemoryNode.ts"

type Node = Layer.Layer<Sealog.Services | Sealog.Store, unknown>

const nodes: Record<string, (settings: NodeSettingsInput) => Node> = {
  "with its log in a database": (settings) =>
    Layer.provide(SharedNode.layerKv({ sealing: "required", settings }), [
      SharedLogMemory.layer({ database: new MemoryDatabase(), log: "log" }),
      kek()
    ]),
  "embedded, with its own disk": (settings) => {
    const options = { disk: new MemoryDisk(), nodeName: NodeName.make("n1"), beginSealed: true }
    return Layer.provide(Sealog.layerKvMemory({ ...options, settings }), kek())
  }
}

const keyAgeMaxMillis = 30 * 86_400_000
const keyCount = EncryptionAdmin.useSync((admin) => admin.status().keys.length)

describe.each(Object.entries(nodes))(
  "a node that runs only briefly each time (%s)",
  (_, nodeOf) => {
    it.effect(
      "rotates data keys that have reached their age limit at start-up, before it serves, and keeps younger keys",
      () =>
        Effect.gen(function* () {
          const lines = new LogLines()
          const node = Layer.provide(nodeOf({ keyAgeMaxMillis }), Logger.layer([lines.logger]))
          const counts = yield* Effect.forEach([0, 29, 1, 29, 1], (days) =>
            Effect.andThen(TestClock.adjust(`${days} days`), Effect.provide(keyCount, node))
          )
          expect(counts).toEqual([2, 2, 4, 4, 6])
          expect(lines.all.filter(({ level }) => level === "Warn")).toEqual([])
        })
    )

    it.effect(
      "counts a data key's age from its creation, even if it shuts down right after creating the key",
      () =>
        Effect.gen(function* () {
          const open = Effect.provide(nodeOf({ keyAgeMaxMillis }))
          const rotate = EncryptionAdmin.use((admin) => admin.rotateDek({ purpose: "storage" }))
          yield* open(Effect.andThen(rotate, Kv.put("a", "1")))
          yield* TestClock.adjust(keyAgeMaxMillis)
          expect(yield* open(keyCount)).toBe(5)
        })
    )

    it.effect(
      "rotates data keys at start-up if they reached `keySealsMax` before the last shutdown",
      () =>
        Effect.gen(function* () {
          const open = Effect.provide(nodeOf({ keySealsMax: 20 }))
          yield* open(Effect.replicateEffect(Kv.put("a", "1"), 20))
          expect(yield* open(keyCount)).toBe(4)
        })
    )

    it.effect(
      "rotates its data keys only once at start-up, even if the new keys reach their age limit at once",
      () =>
        Effect.gen(function* () {
          const open = Effect.provide(nodeOf({ keyAgeMaxMillis: 1 }))
          yield* Effect.andThen(open(keyCount), TestClock.adjust(1))
          expect(yield* open(Effect.andThen(TestClock.adjust("5 seconds"), keyCount))).toBe(4)
        })
    )
  }
)
