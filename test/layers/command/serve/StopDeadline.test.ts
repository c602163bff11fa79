/** What does not end holds up no process. */
import { spawn } from "node:child_process"
import { fileURLToPath } from "node:url"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"

it.live(
  "a process whose shutdown hangs after SIGTERM still exits at the shutdown deadline, and says so on stderr",
  () =>
    Effect.gen(function* () {
      const program = fileURLToPath(new URL("../../../support/ProcessStuck.ts", import.meta.url))
      const child = spawn(process.execPath, [program], { stdio: ["ignore", "pipe", "pipe"] })
      yield* Effect.addFinalizer(() => Effect.sync(() => child.kill("SIGKILL")))
      let stderr = ""
      child.stderr.on("data", (text) => {
        stderr += text
      })
      child.stdout.once("data", () => child.kill("SIGTERM"))
      const code = yield* Effect.callback<number | null>((resume) => {
        child.once("close", (ended) => resume(Effect.succeed(ended)))
      })
      expect(code).toBe(0)
      expect(stderr).toMatch(/did not stop within 100 ms/)
    })
)
