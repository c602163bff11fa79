/** Runs a script of the checkout to its end, and collects its output. An interruption stops the script. */
import { type SpawnOptions, spawn } from "node:child_process"
import * as Effect from "effect/Effect"

export interface Ended {
  /** `undefined` if the script did not start, or was stopped by a signal or by its time limit. */
  readonly code: number | undefined
  /** Both stdout and stderr, in the order of their arrival. */
  readonly output: string
  /** The script's last line on stdout, which has its counts. */
  readonly lastLine: string
}

export const run = (
  command: string,
  line: ReadonlyArray<string>,
  options: Pick<SpawnOptions, "cwd" | "env" | "timeout"> = {}
): Effect.Effect<Ended> =>
  Effect.callback<Ended>((resume) => {
    const child = spawn(command, line, { ...options, stdio: ["ignore", "pipe", "pipe"] })
    let [stdout, output] = ["", ""]
    child.stdout.setEncoding("utf8").on("data", (text) => {
      stdout += text
      output += text
    })
    child.stderr.setEncoding("utf8").on("data", (text) => {
      output += text
    })
    child.once("error", (error) => {
      output += `cannot run ${command}: ${error.message}\n`
    })
    child.once("close", (code) => {
      const lastLine = stdout.trimEnd().split("\n").at(-1) ?? ""
      const hasEnded = code !== null && code >= 0 && !child.killed
      resume(Effect.succeed({ code: hasEnded ? code : undefined, output, lastLine }))
    })
    return Effect.sync(() => child.kill("SIGINT"))
  })
