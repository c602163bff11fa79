/** What does not end holds up no process. */
import { execFileSync, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"

const programOf = (file: string) => join(import.meta.dirname, "../../../support", file)
const env = { ...process.env, UV_THREADPOOL_SIZE: "1" }

const pipeWithoutWriter = Effect.map(TemporaryDirectory.make("stop"), (directory) => {
  execFileSync("mkfifo", [join(directory, "pipe")])
  return join(directory, "pipe")
})

/** Sends the signal once the program runs, and returns how the program ended. */
const stop = Effect.fnUntraced(function* (
  by: NodeJS.Signals,
  file: string,
  ...args: Array<string>
) {
  const child = spawn(process.execPath, [programOf(file), ...args], {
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
      const pipe = yield* pipeWithoutWriter
      const { signal, stderr } = yield* stop(by, "ProcessHungRead.ts", pipe, mode)
      expect(signal).toBe(by)
      expect(stderr).toMatch(line)
    })
)

describe.each(["closed", "stuck"])("the first process of a container, with its node %s", (mode) => {
  it.live("says that only SIGKILL or the read can end it", (context) =>
    Effect.gen(function* () {
      const asFirst = ["--pid", "--fork", "--kill-child"]
      if (spawnSync("unshare", [...asFirst, "true"]).status !== 0)
        return context.skip("a PID namespace needs root and `unshare`")
      const program = [programOf("ProcessHungRead.ts"), yield* pipeWithoutWriter, mode]
      const child = spawn("unshare", [...asFirst, process.execPath, ...program], { env })
      yield* Effect.addFinalizer(() => Effect.sync(() => child.kill("SIGKILL")))
      yield* Effect.promise(() => once(child.stdout, "data"))
      const children = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8")
      process.kill(Number(children), "SIGTERM")
      const [line] = yield* Effect.promise(() => once(child.stderr, "data"))
      expect(String(line)).toContain("the process ends when the read returns, or by SIGKILL")
    })
  )
})
