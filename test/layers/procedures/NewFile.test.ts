/** A new file counts as written only if its name is on disk, as far as the file system can ensure that. */
import { existsSync, readFileSync, rmSync } from "node:fs"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import * as PlatformError from "effect/PlatformError"
import * as NewFile from "../../../src/layers/procedures/NewFile.ts"
import * as Interruptions from "../../support/Interruptions.ts"

/** Writes a file into a directory whose sync fails with `code`. */
const writeWith = (code: string) =>
  Effect.gen(function* () {
    const real = yield* FileSystem.FileSystem
    const directory = yield* real.makeTempDirectoryScoped()
    const cause = Object.assign(new Error(code), { code })
    const sync = Effect.fail(
      PlatformError.systemError({ _tag: "Unknown", module: "FileSystem", method: "sync", cause })
    )
    const open: typeof real.open = (path, options) =>
      Effect.map(real.open(path, options), (file) =>
        path === directory ? Object.create(file, { sync: { value: sync } }) : file
      )
    const path = `${directory}/backup`
    const result = yield* NewFile.write(path, (write) => write(Buffer.from("data"))).pipe(
      Effect.provideService(FileSystem.FileSystem, { ...real, open }),
      Effect.result
    )
    return { result: result._tag, exists: yield* real.exists(path) }
  }).pipe(Effect.scoped, Effect.provide(NodeFileSystem.layer))

it.live(
  "NewFile.write fails and leaves no file if syncing the parent directory fails with EIO",
  () =>
    Effect.map(writeWith("EIO"), (outcome) =>
      assert.deepStrictEqual(outcome, { result: "Failure", exists: false })
    )
)

it.live("NewFile.write succeeds on a file system that cannot sync directories", () =>
  Effect.map(writeWith("EINVAL"), (outcome) =>
    assert.deepStrictEqual(outcome, { result: "Success", exists: true })
  )
)

it.live("an interrupted NewFile.write leaves no file, or the whole file", () =>
  Effect.gen(function* () {
    const real = yield* FileSystem.FileSystem
    const path = `${yield* real.makeTempDirectoryScoped()}/backup`
    const writing = NewFile.write(path, (write) => write(Buffer.from("data")))
    yield* Interruptions.atEachOperation(
      Effect.provideService(writing, FileSystem.FileSystem, real),
      ({ isDone, step }) =>
        Effect.sync(() => {
          if (!isDone && !existsSync(path)) return
          assert.strictEqual(readFileSync(path, "utf8"), "data", `step ${step}`)
          rmSync(path)
        })
    )
  }).pipe(Effect.provide(NodeFileSystem.layer))
)
