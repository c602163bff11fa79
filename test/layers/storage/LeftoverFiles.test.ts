/** SPEC §8, §18: stray files in a node's directory are reported, and the node's own files are not. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { NodeName, StateGeneration } from "../../../src/domain/Ids.ts"
import * as DurableFile from "../../../src/layers/storage/DurableFile.ts"
import * as LeftoverFilesMemory from "../../../src/layers/storage/LeftoverFilesMemory.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { LeftoverFiles } from "../../../src/services/storage/LeftoverFiles.ts"
import { lmdbNode } from "../../support/LmdbNode.ts"
import { kek } from "../../support/MemoryNode.ts"
import { put, ready } from "../../support/NodeCalls.ts"

const remains = Effect.flatMap(LeftoverFiles, ({ read }) => read)

it.live(
  "LeftoverFiles lists the stray files that a crash or an operator has left in a data directory, and no file that the node uses",
  () => {
    const directory = mkdtempSync(join(tmpdir(), "sealog-remains-"))
    const leave = (path: string) => {
      mkdirSync(dirname(join(directory, path)), { recursive: true })
      writeFileSync(join(directory, path), "a canary in clear")
    }
    const open = lmdbNode({ directory, nodeName: "n1" as NodeName }).pipe(
      Layer.provide(kek()),
      Layer.provide(Logger.layer([]))
    )
    return Effect.gen(function* () {
      yield* ready
      yield* put("k", "v")
      for (const own of ["BALLAST", "PEER-KEYS", "NODE-KEY"]) leave(own)
      const replaced = DurableFile.replace(join(directory, "PEER-KEYS"), Buffer.of(1))
      expect(existsSync(join(directory, "PEER-KEYS.unfinished"))).toBe(true)
      expect(yield* remains).toEqual([])
      yield* Effect.promise(() => replaced)
      for (const path of [
        "state/3/data.mdb",
        "state/4.unfinished/data.mdb",
        "state/0/copy.mdb",
        "log.unfinished/data.mdb",
        "log/new.unfinished/data.mdb",
        "log.old/data.mdb",
        "log/lost+found/#12"
      ]) {
        leave(path)
      }
      symlinkSync("log.old", join(directory, "link"))
      mkdirSync(join(directory, "state/lost+found"))
      expect([...(yield* remains)].sort((a, b) => a.path.localeCompare(b.path))).toEqual([
        { path: "link", kind: "unknown" },
        { path: "log.old", kind: "unknown" },
        { path: "log.unfinished", kind: "unfinished" },
        { path: "log/lost+found", kind: "unknown" },
        { path: "log/new.unfinished", kind: "unfinished" },
        { path: "state/0/copy.mdb", kind: "unknown" },
        { path: "state/3", kind: "otherState" },
        { path: "state/4.unfinished", kind: "unfinished" }
      ])
    }).pipe(
      Effect.provide(open),
      Effect.ensuring(Effect.sync(() => rmSync(directory, { recursive: true })))
    )
  }
)

it.effect("LeftoverFiles lists the older and the newer states of a memory disk", () => {
  const disk = new MemoryDisk()
  for (const generation of [0, 1, 2]) disk.stageState(generation as StateGeneration)
  disk.generation = 1 as StateGeneration
  return Effect.map(Effect.provide(remains, LeftoverFilesMemory.layer({ disk })), (found) =>
    expect(found.map(({ path }) => path)).toEqual(["state/0", "state/2"])
  )
})
