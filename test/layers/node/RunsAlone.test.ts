/** A layer that runs alone refuses the options of a cluster, because each process would found a store. */
import { readdirSync } from "node:fs"
import { describe, expect, it } from "@effect/vitest"
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { KekProviderNone, MemoryDisk, NodeName, Sealog } from "../../../src/index.ts"
import type { KekProvider } from "../../../src/services/encryption/KekProvider.ts"
import {
  MemoryDatabase,
  MovableNode,
  type SharedLog,
  SharedLogMemory,
  SharedNode
} from "../../../src/shared.ts"

type Make = (options: Sealog.LmdbOptions) => Layer.Layer<never, unknown, KekProvider | SharedLog>

const layers: Readonly<Record<string, Make>> = {
  "Sealog.layerKv": Sealog.layerKv,
  "Sealog.layerKvConfig": (options) => Sealog.layerKvConfig(Config.succeed(options)),
  "Sealog.layerKvMemory": (options) => Sealog.layerKvMemory({ ...options, disk: new MemoryDisk() }),
  "SharedNode.layerKv": SharedNode.layerKv,
  "MovableNode.layerKv": MovableNode.layerKv
}

describe.each(Object.keys(layers))("%s", (name) => {
  const start = (directory: string, more: object) =>
    layers[name]!({ directory, nodeName: NodeName.make("n1"), ...more }).pipe(
      Layer.provide([
        KekProviderNone.layer,
        SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
      ]),
      Layer.build,
      Effect.scoped
    )

  it.live("refuses `bootstrap` and `join` before it creates a file, and names Member", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("alone")
      const given = { bootstrap: { n1: "127.0.0.1:7271", n2: "127.0.0.1:7272" }, join: "a token" }
      for (const [setting, value] of Object.entries(given)) {
        expect(yield* Effect.flip(start(directory, { [setting]: value }))).toMatchObject({
          _tag: "SettingRefused",
          setting,
          message: expect.stringContaining("Member")
        })
      }
      const misspelt = yield* Effect.flip(start(directory, { boostrap: given.bootstrap }))
      expect(misspelt).toMatchObject({ setting: "bootstrap" })
      expect(readdirSync(directory)).toEqual([])
      yield* start(directory, { bootstrap: [], join: undefined, scaling: 1 })
    })
  )
})
