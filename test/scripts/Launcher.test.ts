/**
 * The kernel gives process 1 no default action for a signal, so `dist/main.js` must handle SIGTERM itself.
 */
import { spawnSync } from "node:child_process"
import { cpSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { temporaryDirectory } from "../support/ProcessSealog.ts"

const root = join(import.meta.dirname, "../..")
const asProcessOne = ["--user", "--map-root-user", "--pid", "--fork"]
const signal = 'process.kill(1, "SIGTERM"); await new Promise((end) => setTimeout(end, 20_000))'

const cases = [
  { when: "while the command loads", command: signal, code: 143 },
  {
    when: "after the command has loaded",
    command: `process.on("SIGTERM", () => process.exit(7)); setTimeout(async () => { ${signal} })`,
    code: 7
  }
]

for (const { code, command, when } of cases)
  it.effect(
    `the sealog command running as PID 1 exits on a SIGTERM that arrives ${when}`,
    (context) =>
      Effect.gen(function* () {
        const canUnshare = spawnSync("unshare", [...asProcessOne, "true"]).status === 0
        context.skip(!canUnshare, "this machine does not allow a namespace of process ids")
        const folder = yield* temporaryDirectory
        mkdirSync(join(folder, "dist/command"), { recursive: true })
        cpSync(join(root, "package.json"), join(folder, "package.json"))
        cpSync(join(root, "scripts/build/main.js"), join(folder, "dist/main.js"))
        writeFileSync(join(folder, "dist/command/main.js"), `if (process.pid === 1) { ${command} }`)
        const line = [...asProcessOne, process.execPath, join(folder, "dist/main.js")]
        expect(spawnSync("unshare", line).status).toBe(code)
      })
  )
