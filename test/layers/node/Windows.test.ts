/** On Windows, a node fails with one sentence, before it creates a file. */
import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NodeName, Sealog } from "../../../src/index.ts"
import * as KekProviderFile from "../../../src/layers/encryption/keys/KekProviderFile.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { assertRefused, temporaryDirectory } from "../../support/ProcessSealog.ts"

const sentence = /does not run on Windows, so start it in WSL 2/

const setPlatform = (value: NodeJS.Platform) =>
  Effect.sync(() => Object.defineProperty(process, "platform", { value }))

const onWindows = Effect.gen(function* () {
  const folder = yield* temporaryDirectory
  const kekFile = join(folder, "kek")
  // Windows reports this mode for every writable file.
  writeFileSync(kekFile, "ab".repeat(32), { mode: 0o666 })
  const { platform } = process
  yield* Effect.acquireRelease(setPlatform("win32"), () => setPlatform(platform))
  return { directory: join(folder, "data"), kekFile }
})

it.live("`serve` refuses to start on Windows, and suggests WSL 2", () =>
  Effect.gen(function* () {
    // Load the command first, so that no module sees the wrong platform while it loads.
    yield* Effect.promise(() => import("../../../src/layers/command/serve/Serve.ts"))
    const { directory, kekFile } = yield* onWindows
    const flags = ["--data-dir", directory, "--kek-file", kekFile, "--listen", "127.0.0.1:0"]
    assertRefused(yield* CommandInProcess.run(["serve", "--name", "a", ...flags]), sentence)
    expect(existsSync(directory)).toBe(false)
  })
)

it.live("an embedded node refuses to start on Windows, and suggests WSL 2", () =>
  Effect.gen(function* () {
    const { directory, kekFile } = yield* onWindows
    const node = Sealog.layerKv({ directory, nodeName: NodeName.make("a") }).pipe(
      Layer.provide(KekProviderFile.layer({ path: kekFile }))
    )
    expect((yield* Effect.flip(Layer.build(node))).message).toMatch(sentence)
    expect(existsSync(directory)).toBe(false)
  })
)

it.live("the lock of a data directory is refused on Windows", () =>
  Effect.gen(function* () {
    const { directory } = yield* onWindows
    const refusal = yield* Effect.flip(Layer.build(DataDirectoryLock.layer({ directory })))
    expect([refusal.message, existsSync(directory)]).toEqual([
      expect.stringMatching(sentence),
      false
    ])
  })
)
