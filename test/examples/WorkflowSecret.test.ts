/**
 * The control for the search in `npm run example -- workflow`: without encryption, Sealog's files show the
 * token.
 */
import { spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as RawFiles from "../../examples/workflow/RawFiles.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import { keepsCompiled } from "../../scripts/processes/ProgramRun.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"

const program = join(import.meta.dirname, "../../examples/workflow/runner.ts")

it.live(
  "the workflow example's search finds its secret token in the files of an unencrypted member",
  () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("workflow")
      const [peerPort, runnerPort] = yield* keptPorts(2)
      const bootstrap = { n1: `127.0.0.1:${peerPort}` }
      const settings = { beginSealed: false, bootstrap, runners: { n1: runnerPort } }
      writeFileSync(join(directory, "cluster.json"), JSON.stringify(settings))
      writeFileSync(join(directory, "kek"), randomBytes(32), { mode: 0o600 })
      const token = `tok_${randomBytes(16).toString("hex")}`
      const env = { ...process.env, ...keepsCompiled, CARD_TOKEN: token }

      const firstLine = yield* Effect.promise(async (signal) => {
        const runner = spawn(process.execPath, [program, "n1", directory], {
          env,
          signal,
          stdio: ["pipe", "pipe", "inherit"]
        })
        const exited = once(runner, "exit")
        const { value } = await createInterface(runner.stdout)[Symbol.asyncIterator]().next()
        runner.kill("SIGKILL")
        await exited
        return value
      })
      expect(firstLine).toBe("n1 begins payment")
      expect(RawFiles.search(directory, token).matches).toContainEqual(
        expect.stringMatching(/^n1\//)
      )
    })
)
