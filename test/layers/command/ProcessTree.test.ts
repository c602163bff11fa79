/** SPEC §23: the guard of `sealog lock` stops the command if `sealog` dies. */
import { spawn } from "node:child_process"
import { createInterface } from "node:readline"
import { expect, it } from "vitest"
import { hangMillis } from "../../../scripts/processes/HangGuard.ts"

const source = new URL("../../../src/layers/command/ProcessTree.ts", import.meta.url)

/** If no guard stops this command, it ends without its second line. */
const command = `
process.on("SIGTERM", () => process.stdout.write("stopped", () => process.exit()))
setTimeout(() => {}, ${hangMillis})
console.log("started")`

/** The command drops its token, so the guard must have received the process id. */
const holder = `
import * as Effect from "effect/Effect"
import * as ProcessTree from "${source}"
Effect.runFork(Effect.scoped(Effect.gen(function* () {
  const { exited, start } = yield* ProcessTree.guarded(${hangMillis / 1_000})
  start("env", ["-u", "_SEALOG_LOCKS", process.execPath, "-e", ${JSON.stringify(command)}], process.env)
  console.log("started")
  yield* exited
})))`

it("the guard stops a command whose parent was killed, even if the command has dropped its token", async () => {
  const parent = spawn(process.execPath, ["--input-type=module", "-e", holder], {
    cwd: import.meta.dirname,
    stdio: ["ignore", "pipe", "inherit"]
  })
  const lines: Array<string> = []
  for await (const line of createInterface(parent.stdout)) {
    lines.push(line)
    if (lines.length === 2) parent.kill("SIGKILL")
  }
  expect(lines).toEqual(["started", "started", "stopped"])
})
