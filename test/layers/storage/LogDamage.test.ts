/** SPEC §26: the check of the log's file refuses no sound file, and reports damage as a typed error. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { NodeName } from "../../../src/domain/Ids.ts"
import * as StateDamage from "../../../src/domain/integrity/StateDamage.ts"
import { lmdbPageBytes } from "../../../src/domain/Limits.ts"
import * as LmdbHeader from "../../../src/layers/storage/LmdbHeader.ts"
import * as Underway from "../../../src/layers/storage/Underway.ts"
import { zero } from "../../damage-rounds/FileDamage.ts"
import { lmdbNode } from "../../support/LmdbNode.ts"
import { kek } from "../../support/MemoryNode.ts"
import { ready } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const setUp = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const node = lmdbNode({ directory, nodeName: NodeName.make("n1") })
  const start = Effect.provide(ready, Layer.provide(node, [kek(), Logger.layer([])]), {
    local: true
  })
  yield* start
  return { start, path: join(directory, "log"), file: join(directory, "log", "data.mdb") }
})

it.live(
  "an undamaged log opens if the previous process was killed while opening it, or if its last LMDB pages were never written",
  () =>
    Effect.gen(function* () {
      const { file, path, start } = yield* setUp
      Underway.begin(path, "opening")
      yield* start
      expect(Underway.has(path, "opening")).toBe(false)
      const bytes = readFileSync(file)
      for (const at of [144, lmdbPageBytes + 144])
        bytes.writeUInt32LE(bytes.readUInt32LE(at) + 5, at)
      writeFileSync(file, bytes)
      expect(LmdbHeader.isShort(file)).toBe(true)
      yield* start
    })
)

it.live(
  "a node with a damaged log file fails to start with advice on recovery, and the error is not classified as damage to the state",
  () =>
    Effect.gen(function* () {
      const { file, start } = yield* setUp
      const sound = readFileSync(file, "latin1")
      const damages = [
        ...["entries", "meta", "local", "the list of tables"].map(
          (table) => () => zero(file, `leaf of ${table}`, 0)
        ),
        ...["local\0", "\x05\0local", "hardState"].map(
          (name) => () =>
            writeFileSync(file, sound.replaceAll(name, name.replace("a", "b")), "latin1")
        )
      ]
      for (const damage of damages) {
        writeFileSync(file, sound, "latin1")
        damage()
        const error = yield* Effect.flip(start)
        expect(error.message).toMatch(/replace this node.*sealog recover/)
        expect(StateDamage.isDamage(error)).toBe(false)
      }
    })
)
