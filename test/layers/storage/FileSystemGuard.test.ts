/** SPEC §17: tests the probes of the file system under a data directory, on real mounts where possible. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import * as FileSystemGuard from "../../../src/layers/storage/FileSystemGuard.ts"
import * as FreeSpaceMemory from "../../../src/layers/storage/FreeSpaceMemory.ts"
import { DataDirectory } from "../../../src/services/storage/DataDirectory.ts"
import * as FileSteps from "../../support/FileSteps.ts"
import * as Mount from "../../support/Mount.ts"

const temporaryDirectory = TemporaryDirectory.make("file-system")

const guarded = (path: string) =>
  FileSystemGuard.layer.pipe(
    Layer.provide(
      Layer.mergeAll(
        Layer.succeed(DataDirectory, { path }),
        FreeSpaceMemory.layer({ disk: { freeBytes: Number.MAX_SAFE_INTEGER } })
      )
    ),
    Layer.provide(NodeConfigLive.layer())
  )

const pathOf = (path: string) =>
  Effect.map(DataDirectory, (directory) => directory.path).pipe(Effect.provide(guarded(path)))

describe("FileSystemGuard, which checks the data directory at a start,", () => {
  it.live(
    "accepts a directory in which a file can be written and synced, and leaves no file behind",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        expect(yield* pathOf(directory)).toBe(directory)
        expect(readdirSync(directory)).toEqual([])
        // A killed opening may leave this file behind.
        writeFileSync(join(directory, "PROBE"), "left by another opening")
        expect(yield* pathOf(directory)).toBe(directory)
        expect(readdirSync(directory)).toEqual([])
      })
  )

  it.live(
    "refuses a directory in which it cannot write its test file, and names the failed operation",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        mkdirSync(join(directory, "PROBE"))
        const error = yield* Effect.flip(pathOf(directory))
        expect(error).toMatchObject({
          _tag: "FileSystemNotDurable",
          directory,
          operation: "write and sync a file"
        })
        expect(error.message).toMatch(/EISDIR.*; put the data directory on a local disk/)
        const gone = yield* Effect.flip(pathOf(join(directory, "none")))
        expect(gone).toMatchObject({ operation: "look at the file system" })
      })
  )

  it.live("syncs its test file after a write, and the directory after removing that file", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const probe = join(directory, "PROBE")
      const steps: Array<string> = []
      yield* FileSteps.beforeEach(pathOf(directory), () => {
        steps.push(existsSync(probe) ? readFileSync(probe, "utf8") : "removed")
      })
      // The steps are the file's sync, its removal, and the directory's sync.
      expect(steps).toEqual(["durable?", "durable?", "removed"])
    })
  )

  it.live("refuses a mount that ignores syncs", (context) =>
    Effect.gen(function* () {
      const mounted = yield* Mount.volatileOverlay
      if (typeof mounted === "string") return context.skip(`no overlay here, reason: ${mounted}`)
      const error = yield* Effect.flip(pathOf(mounted.path))
      expect(error).toMatchObject({ _tag: "FileSystemNotDurable", operation: "mount" })
      expect(error.message).toMatch(/mounted with \S*volatile, which ignores syncs/)
      expect(existsSync(join(mounted.path, "PROBE"))).toBe(false)
    })
  )

  it.live(
    "refuses a `log` or `state` folder that links to a mount which ignores syncs",
    (context) =>
      Effect.gen(function* () {
        const mounted = yield* Mount.volatileOverlay
        if (typeof mounted === "string") return context.skip(`no overlay here, reason: ${mounted}`)
        for (const name of ["log", "state"]) {
          const directory = yield* temporaryDirectory
          symlinkSync(mounted.path, join(directory, name))
          const error = yield* Effect.flip(pathOf(directory))
          expect(error).toMatchObject({ directory: mounted.path, operation: "mount" })
        }
      })
  )

  it.live("accepts a writable tmpfs mount, and refuses a read-only mount", (context) =>
    Effect.gen(function* () {
      const mounted = yield* Mount.tmpfs({ sizeMebibytes: 4 })
      if (typeof mounted === "string") return context.skip(`no tmpfs here, reason: ${mounted}`)
      expect(yield* pathOf(mounted.path)).toBe(mounted.path)
      expect(yield* mounted.remount("ro")).toBeUndefined()
      const error = yield* Effect.flip(pathOf(mounted.path))
      expect(error).toMatchObject({ _tag: "FileSystemNotDurable" })
      expect(error.message).toContain("EROFS")
    })
  )
})
