/** A command that runs inside the test process ends like a real process, and leaks nothing. */
import { execFile } from "node:child_process"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { type Ended, serveArguments } from "../../scripts/processes/NodeProcess.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as Process from "../support/ProcessSealog.ts"

/**
 * Runs the command in a separate process, because `serve` changes V8 settings that would affect other
 * tests.
 */
const inAnotherProcess = (line: ReadonlyArray<string>) =>
  Effect.promise(async () => {
    const program = `
      import * as Effect from "effect/Effect"
      import * as CommandInProcess from "./test/support/CommandInProcess.ts"
      const ended = await Effect.runPromise(CommandInProcess.run(${JSON.stringify(line)}))
      console.log(JSON.stringify(ended))`
    const options = ["--input-type=module", "-e", program]
    const root = join(import.meta.dirname, "../..")
    const { stdout } = await promisify(execFile)(process.execPath, options, { cwd: root })
    return JSON.parse(stdout) as Ended
  })

describe("a sealog command that the test harness runs in-process", () => {
  it.live(
    "has the same output and exit code as a separate process, on success, failure and interruption",
    () =>
      Effect.gen(function* () {
        const directory = yield* Process.temporaryDirectory
        const node = yield* Process.serve({ directory: join(directory, "data"), nodeName: "a" })
        const at = ["--endpoint", node.address]
        yield* Process.sealog("kv", "put", "k", "v", ...at)
        const misspelt = join(directory, "misspelt.env")
        writeFileSync(misspelt, "SEALOG_LISTN=127.0.0.1:7070\n")
        const lines: ReadonlyArray<readonly [code: number, line: ReadonlyArray<string>]> = [
          [0, ["--version"]],
          [0, ["kv", "--help"]],
          [0, ["--completions", "bash"]],
          [0, ["kv", "get", "k", ...at]],
          [0, ["kv", "get", "k", "--json", ...at]],
          [1, ["kv", "get", "none", "--json", ...at]],
          [1, ["kv", "gte", "k"]],
          [1, ["kv", "get", "--json"]],
          [1, ["kv", "put", "k", "a\u{fffd}", ...at]],
          [1, ["status", "--json", "--config", misspelt]],
          [1, ["encryption", "enable", ...at]],
          [7, ["lock", "job", ...at, "--", "sh", "-c", "exit 7"]]
        ]
        for (const [code, line] of lines) {
          const ended = yield* CommandInProcess.run(line)
          expect(ended, line.join(" ")).toEqual(yield* Process.sealogProcess(...line))
          expect(ended, line.join(" ")).toMatchObject({ code, signal: null })
        }

        const history = Process.json(yield* Process.sealog("kv", "history", "16", "--json", ...at))
        const { since } = history as { readonly since: number }
        yield* Process.sealog("kv", "put", "k", "w", ...at)
        const watch = ["kv", "watch", "--revision", `${since}`, ...at]
        const [here, there] = [yield* CommandInProcess.start(watch), yield* Process.start(watch)]
        yield* Effect.all([here.lines(1), there.lines(1)])
        yield* here.interrupt
        const ended = yield* here.end
        expect(ended).toEqual(yield* Process.stop(there, "SIGINT"))
        const stdout = `${since}\tput\tk\tw\n`
        expect(ended).toEqual({ code: 130, signal: null, stdout, stderr: "" })
      })
  )

  it.live("returns exit code 70 and the same error as a separate process if the node halts", () =>
    Effect.gen(function* () {
      const options = yield* Process.freshInPlaintext
      const node = yield* Process.serve(options)
      const client = yield* RpcClientSocket.connect(node.endpoint)
      const keyPath = join(options.directory, "NODE-KEY")
      const plaintextKey = readFileSync(keyPath)
      yield* client.call("EnableStorageEnvelope")
      yield* Process.stop(node, "SIGTERM")
      // The node may have sealed its key by now. It would then refuse to start without a KEK, and never halt.
      writeFileSync(keyPath, plaintextKey)
      // Without its state, the node replays the log and cannot unwrap the first data key without a KEK.
      rmSync(join(options.directory, "state"), { recursive: true })
      const { directory, nodeName } = options
      const line = serveArguments({ directory, nodeName })
      const complaintOf = ({ stderr }: Ended) => /^sealog: .*$/m.exec(stderr)?.[0]
      const real = yield* Process.sealogProcess(...line)
      const ended = yield* inAnotherProcess(line)
      expect([real.code, ended.code]).toEqual([70, 70])
      expect(complaintOf(ended)).toMatch(/halted/)
      expect(complaintOf(ended)).toBe(complaintOf(real))
    })
  )

  it.live("is isolated from concurrent commands, and leaks no variable or socket", () =>
    Effect.gen(function* () {
      const directory = yield* Process.temporaryDirectory
      const node = yield* Process.serve({ directory: join(directory, "data"), nodeName: "a" })
      const config = join(directory, "sealog.env")
      writeFileSync(config, `SEALOG_ENDPOINT=${node.address}\n`)
      const variables = JSON.stringify(process.env)
      const socketCount = () =>
        process.getActiveResourcesInfo().filter((name) => /TCP|Pipe/.test(name)).length
      const before = socketCount()
      const nowhere = join(directory, "SOCKET")
      const ended = yield* Effect.forEach(
        Array.from({ length: 24 }, (_, at) => at),
        (at) => {
          const line = ["kv", "put", `k${at}`, "-"]
          const input = `value ${at}`
          if (at % 3 === 0) return CommandInProcess.run([...line, "--config", config], { input })
          const environment = { SEALOG_ENDPOINT: at % 3 === 1 ? node.address : nowhere }
          return CommandInProcess.run(line, { environment, input })
        },
        { concurrency: 8 }
      )
      expect(ended.map(({ code }) => code)).toEqual(ended.map((_, at) => (at % 3 === 2 ? 1 : 0)))
      Process.assertRefused(yield* Process.sealog("kv", "get", "k0"), /is the default address/)
      const range = yield* Process.sealog("kv", "range", "--json", "--endpoint", node.address)
      const { entries } = Process.json(range) as {
        readonly entries: ReadonlyArray<{ readonly key: string; readonly value: string }>
      }
      const put = ended.flatMap((_, at) => (at % 3 === 2 ? [] : [[`k${at}`, `value ${at}`]]))
      expect(entries.map(({ key, value }) => [key, value])).toEqual(put.toSorted())
      expect(JSON.stringify(process.env)).toBe(variables)
      expect(process.exitCode).toBeUndefined()
      yield* answered(Effect.sync(() => (socketCount() <= before ? true : undefined)))
    })
  )
})
