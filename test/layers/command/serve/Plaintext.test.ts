/** SPEC §18: a service that has a KEK reports a plaintext store, unless its operator chose plaintext. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

it.live("a KEK fails `status --check` until `encryption enable`, and the start says so", () =>
  Effect.gen(function* () {
    const root = yield* temporaryDirectory
    const [directory, kekFile] = [join(root, "n1"), join(root, "kek")]
    writeFileSync(kekFile, Buffer.alloc(32, 7), { mode: 0o600 })
    const sealog = (...line: Array<string>) =>
      CommandInProcess.run([...line, "--endpoint", join(directory, "SOCKET")])
    const check = Effect.map(sealog("status", "--check", "--json"), ({ code, stdout }) => [
      code,
      JSON.parse(stdout).error
    ])
    /** Returns the result of `work`, and whether the node has warned. */
    const serving = <A, E>(flags: Array<string>, work: Effect.Effect<A, E>) =>
      Effect.gen(function* () {
        const { end, interrupt, lines } = yield* CommandInProcess.start([
          ...["serve", "--data-dir", directory, "--name", "n1", "--listen", "127.0.0.1:0"],
          ...["--ballast-bytes", "0", ...flags]
        ])
        yield* lines(1)
        const result = yield* work
        yield* interrupt
        return [result, /WARN.*is not encrypted.*encryption enable/.test((yield* end).stderr)]
      }).pipe(Effect.scoped)
    const kek = ["--kek-file", kekFile]
    const passes = [0, undefined]
    expect(yield* serving([], check)).toEqual([passes, false])
    expect(yield* serving([...kek, "--begin-in-plaintext"], check)).toEqual([passes, false])
    const enable = Effect.map(sealog("encryption", "enable", "--yes"), ({ code }) => code)
    expect(yield* serving(kek, Effect.all([check, enable, check]))).toEqual([
      [[1, "StoreNotEncrypted"], 0, passes],
      true
    ])
    expect(yield* serving(kek, check)).toEqual([passes, false])
  })
)
