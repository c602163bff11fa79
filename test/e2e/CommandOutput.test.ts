/** A command fails if it cannot write its output. `/dev/full` acts as a disk that is always full. */
import { spawnSync } from "node:child_process"
import { closeSync, existsSync, openSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("a command that cannot write to stdout", () => {
  it.live("exits with 1, and reports the failure on stderr", () =>
    Effect.gen(function* () {
      const out = join(yield* Process.temporaryDirectory, "kek")
      const full = openSync("/dev/full", "w")
      const ended = spawnSync(
        process.execPath,
        [BuiltPrograms.pathOf("src/main.ts"), "kek", "generate", "--out", out],
        {
          stdio: ["ignore", full, "pipe"],
          encoding: "utf8"
        }
      )
      closeSync(full)
      assert.strictEqual(ended.status, 1, ended.stderr)
      assert.match(ended.stderr, /^sealog: the answer could not be written to stdout [^\n]+\n$/)
      assert.isTrue(existsSync(out))
    })
  )
})
