/** The program of docs/operate/python.md prints what the page shows. */
import { execFile, spawnSync } from "node:child_process"
import { promisify } from "node:util"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as Manual from "../support/Manual.ts"
import * as Process from "../support/ProcessSealog.ts"

const blocksOf = (language: string): string =>
  [...Manual.page("operate/python").matchAll(/^```(\w+)\n(.*?)^```$/gms)]
    .flatMap(([, name, block]) => (name === language ? [block] : []))
    .join("")

it.live(
  "the manual's Python example uses the HTTP gateway with only the standard library, and prints the documented output",
  (context) => {
    context.skip(spawnSync("python3", ["--version"]).status !== 0, "python3 is not installed")
    return Effect.gen(function* () {
      const { address } = yield* Effect.flatMap(Process.fresh, Process.serve)
      const at = ["--endpoint", address, "--listen", "127.0.0.1:0"]
      const gateway = yield* CommandInProcess.start(["http", ...at, "--json"])
      const [line] = yield* gateway.lines(1)
      const { token, url } = JSON.parse(line!) as { readonly token: string; readonly url: string }
      const env = { ...process.env, URL: `${url}/v1`, TOKEN: token }
      // `-I -S` hides all installed packages.
      const { stdout } = yield* Effect.promise((signal) =>
        promisify(execFile)("python3", ["-I", "-S", "-c", blocksOf("python")], { env, signal })
      )
      expect(stdout).toContain("delete")
      expect(stdout).toBe(blocksOf("text"))
    })
  }
)
