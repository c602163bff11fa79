/** What does not end holds up no process. */
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"

/** Sends the signal once the program runs, and returns how the program ended. */
const stop = Effect.fnUntraced(function* (
  by: NodeJS.Signals,
  file: string,
  ...args: Array<string>
) {
  const program = join(import.meta.dirname, "../../../support", file)
  const env = { ...process.env, UV_THREADPOOL_SIZE: "1" }
  const child = spawn(process.execPath, [program, ...args], {
    env,
    stdio: ["ignore", "pipe", "pipe"]
  })
  yield* Effect.addFinalizer(() => Effect.sync(() => child.kill("SIGKILL")))
  let stderr = ""
  child.stderr.on("data", (text) => {
    stderr += text
  })
  child.stdout.once("data", () => child.kill(by))
  const [code, signal] = yield* Effect.promise(() => once(child, "close"))
  return { code, signal, stderr }
})

it.live(
  "a process whose shutdown hangs after SIGTERM still exits at the shutdown deadline, and says so on stderr",
  () =>
    Effect.gen(function* () {
      const { code, stderr } = yield* stop("SIGTERM", "ProcessStuck.ts")
      expect(code).toBe(0)
      expect(stderr).toMatch(/did not stop within 100 ms/)
    })
)

it.live.each([
  { by: "SIGTERM", mode: "closed", line: /the node is closed, but .* ends by SIGTERM/ },
  { by: "SIGINT", mode: "stuck", line: /did not stop within 100 ms/ }
] as const)(
  "a process whose read of a secret hangs ends by $by itself, with its node $mode",
  ({ by, line, mode }) =>
    Effect.gen(function* () {
      const pipe = join(yield* TemporaryDirectory.make("stop"), "pipe")
      execFileSync("mkfifo", [pipe])
      const { signal, stderr } = yield* stop(by, "ProcessHungRead.ts", pipe, mode)
      expect(signal).toBe(by)
      expect(stderr).toMatch(line)
    })
)
