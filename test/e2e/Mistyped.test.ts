/** The errors that a command prints for a mistyped command line, or when the reader of its output stops. */
import { spawn } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Process from "../support/ProcessSealog.ts"

it.effect.each([
  [["put", "a", "b"], /did you mean `sealog kv put`\?/],
  [["lease", "keep", "x"], /a lease id from `lease grant`: 32 hexadecimal digits/],
  [["kv", "put", "k", "v", "--lease", "x"], /a lease id from `lease grant`/]
] as const)("the mistyped command %j is refused with one helpful sentence", ([line, sentence]) =>
  Effect.gen(function* () {
    const refused = yield* Process.sealog(...line, "--endpoint", "127.0.0.1:1")
    assert.match(refused.stderr, sentence)
    assert.notMatch(refused.stderr, /RegExp|Schema/)
    assert.strictEqual(refused.code, 1)
  })
)

it.live("an export or a backup is reported as incomplete if its reader closes the pipe", () =>
  Effect.gen(function* () {
    const node = yield* Process.serve(yield* Process.fresh)
    const at = ["--endpoint", node.address]
    const input = join(yield* Process.temporaryDirectory, "input")
    const lines = Array.from(
      { length: 5_000 },
      (_, key) => `{"key":"${key}","value":"${"x".repeat(100)}"}`
    )
    writeFileSync(input, lines.join("\n"))
    yield* Process.succeed("kv", "import", input, "--format", "jsonl", ...at)
    const both = yield* Process.sealog("kv", "import", input, "--in", input, ...at)
    Process.assertRefused(both, /TwoInputs/)

    const main = BuiltPrograms.pathOf("src/main.ts")
    for (const line of [
      ["kv", "export"],
      ["snapshot", "save", "--out", "-"]
    ]) {
      const ended = yield* Effect.callback<{ code: number | null; stderr: string }>((resume) => {
        const child = spawn(process.execPath, [main, ...line, ...at], { stdio: "pipe" })
        let stderr = ""
        child.stderr.setEncoding("utf8").on("data", (text) => {
          stderr += text
        })
        child.stdout.once("data", () => child.stdout.destroy())
        child.once("close", (code) => resume(Effect.succeed({ code, stderr })))
      })
      expect(ended.stderr).toMatch(/is incomplete: the program that was reading it stopped/)
      expect(ended.code).toBe(1)
    }
  })
)
