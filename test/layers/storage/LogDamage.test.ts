/** SPEC §26: the check of the log's file refuses no sound file, and reports damage as a typed error. */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { vi } from "vitest"
import { NodeName } from "../../../src/domain/Ids.ts"
import { lmdbPageBytes } from "../../../src/domain/Limits.ts"
import * as StateDamage from "../../../src/domain/replication/integrity/StateDamage.ts"
import * as LmdbHeader from "../../../src/layers/storage/LmdbHeader.ts"
import * as LogRowsLmdb from "../../../src/layers/storage/LogRowsLmdb.ts"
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

/** Makes both headers name a last page beyond the end of the file. */
const claimMorePages = (file: string) => {
  const bytes = readFileSync(file)
  for (const at of [144, lmdbPageBytes + 144]) bytes.writeUInt32LE(bytes.readUInt32LE(at) + 5, at)
  writeFileSync(file, bytes)
}

it.live(
  "an undamaged log opens if the previous process was killed while opening it, or if its last LMDB pages were never written",
  () =>
    Effect.gen(function* () {
      const { file, path, start } = yield* setUp
      Underway.begin(path, "opening")
      yield* start
      expect(Underway.has(path, "opening")).toBe(false)
      claimMorePages(file)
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

it.live.each(["is cut short", "was being opened when its process ended"])(
  "a damaged log that %s is refused before LMDB opens it",
  (sign) =>
    Effect.gen(function* () {
      const { file, path, start } = yield* setUp
      zero(file, "leaf of entries", 0)
      if (sign === "is cut short") claimMorePages(file)
      else Underway.begin(path, "opening")
      expect(yield* Effect.flip(start)).toMatchObject({
        _tag: "DataDirectoryFailure",
        operation: "open log"
      })
    })
)

it.live("a log entry that is too long for any buffer is reported as damage", () =>
  Effect.gen(function* () {
    const { start } = yield* setUp
    // A length that is really damaged can also end in SIGBUS, which would kill this process.
    const read = vi.spyOn(LogRowsLmdb, "read").mockImplementation(() => new Uint8Array(2 ** 53))
    yield* Effect.addFinalizer(() => Effect.sync(() => read.mockRestore()))
    expect(yield* Effect.flip(start)).toMatchObject({
      _tag: "RecordCorrupted",
      record: "pages/log"
    })
  })
)

it.live("a lost log is created again only if the directory holds no finished state", () =>
  Effect.gen(function* () {
    const { path, start } = yield* setUp
    rmSync(path, { recursive: true })
    expect(yield* Effect.flip(start)).toMatchObject({ operation: "open log" })
    expect(existsSync(path)).toBe(false)
    const state = join(path, "../state/0")
    renameSync(state, `${state}.unfinished`)
    yield* start
  })
)
