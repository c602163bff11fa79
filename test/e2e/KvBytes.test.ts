/** The command line accepts any bytes as a key or a value, and refuses input that it would corrupt. */
import { readFile, stat, writeFile } from "node:fs/promises"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import type { Launch } from "../../scripts/processes/NodeProcess.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as Process from "../support/ProcessSealog.ts"

const [closedPort] = await Effect.runPromise(keptPorts(1))
const { assertRefused, json } = Process

const sealogAt =
  (SEALOG_ENDPOINT: string) =>
  (line: ReadonlyArray<string>, { input, wrapper }: Pick<Launch, "input" | "wrapper"> = {}) => {
    const options = { environment: { SEALOG_ENDPOINT }, ...(input === undefined ? {} : { input }) }
    // A shell wrapper needs a real process.
    return wrapper === undefined
      ? CommandInProcess.run(line, options)
      : Effect.scoped(
          Effect.flatMap(Process.start(line, { ...options, wrapper }), ({ end }) => end)
        )
  }

/** Wraps the command in a shell, which can pass bytes that a JavaScript string cannot hold. */
const shell = (command: string) => ["bash", "-c", command, "bash"]

describe("sealog kv", () => {
  it.live(
    "transfers binary data through files and pipes, with the endpoint from the environment",
    () =>
      Effect.gen(function* () {
        const directory = yield* Process.temporaryDirectory
        const node = yield* Process.serve({ directory: join(directory, "data"), nodeName: "a" })
        const sealog = sealogAt(node.address)
        const [file, out, piped] = ["value", "out", "piped"].map((name) =>
          join(directory, name)
        ) as [string, string, string]
        const value = Buffer.from([0xff, 0x00, 0x0d, 0x0a])
        yield* Effect.promise(() => writeFile(file, value))
        const stored = yield* sealog(["kv", "put", "binary", "--file", file, "--json"])
        assert.deepStrictEqual(json(stored), { revision: 1 })

        const [asText, toFile, toPipe] = yield* Effect.all(
          [
            sealog(["kv", "get", "binary"]),
            sealog(["kv", "get", "binary", "--out", out, "--json"]),
            sealog(["kv", "get", "binary", "--raw"], { wrapper: shell(`"$@" > ${piped}`) })
          ],
          { concurrency: 3 }
        )
        assertRefused(asText, /4 bytes .*--raw or --out FILE.* \(ValueNotText\)$/m)
        const expectedResult = { found: true, out, bytes: 4, revision: 1, createRevision: 1 }
        assert.deepStrictEqual(json(toFile), expectedResult)
        assert.strictEqual((yield* Effect.promise(() => stat(out))).mode & 0o777, 0o600)
        assert.strictEqual(toPipe.code, 0, toPipe.stderr)
        for (const path of [out, piped]) {
          assert.deepStrictEqual(yield* Effect.promise(() => readFile(path)), value)
        }

        const [again, lost, fromStdin] = yield* Effect.all(
          [
            sealog(["kv", "get", "binary", "--out", file]),
            sealog(["kv", "put", "lost"], { wrapper: shell(`"$@" $'s3cret\\xff'`) }),
            sealog(["kv", "put", "/wA=", "-", "--key-base64"], { input: "from stdin\n" })
          ],
          { concurrency: 3 }
        )
        assertRefused(again, /EEXIST.* \(ValueWriteFailure\)$/m)
        assert.deepStrictEqual(yield* Effect.promise(() => readFile(file)), value)
        assertRefused(lost, /^sealog: argument 4 .*--file, .* \(ArgumentNotText\)$/m)
        assert.notInclude(lost.stderr, "s3cret")
        assert.strictEqual(fromStdin.code, 0, fromStdin.stderr)

        const range = yield* sealog(["kv", "range", "--json"])
        const entries = (json(range) as { entries: ReadonlyArray<{ keyBase64: string }> }).entries
        assert.deepStrictEqual(
          entries.map(({ keyBase64 }) => keyBase64),
          ["YmluYXJ5", "/wA="]
        )
        const byBytes = yield* sealog(["kv", "get", "--key-base64", "/wA="])
        assert.strictEqual(byBytes.stdout, "from stdin\n\n")
      })
  )
})

describe("a command that fails with --json", () => {
  const nowhere = `127.0.0.1:${closedPort}`
  /** Each failure prints one line of JSON on stdout and one sentence on stderr. */
  const failures: ReadonlyArray<readonly [line: string, error: string, message: RegExp]> = [
    [
      `kv put k --json true --endpoint ${nowhere}`,
      "EndpointUnreachable",
      new RegExp(`${nowhere} `)
    ],
    [`kv get --endpoint ${nowhere} --json`, "CommandLineInvalid", /KEY/],
    ["kv get k --json", "EndpointUnreachable", /--endpoint.*SEALOG_ENDPOINT/],
    ["log dump --data-dir /nowhere --json", "NoNodeInDirectory", /nowhere/]
  ]

  it.live(
    "prints the error's name and message as JSON on stdout, in addition to the message on stderr",
    () =>
      Effect.forEach(
        failures,
        Effect.fnUntraced(function* ([line, error, message]) {
          const ended = yield* Process.sealog(...line.split(" "))
          const failure = json(ended, 1) as { readonly error: string; readonly message: string }
          assert.deepStrictEqual(Object.keys(failure), ["error", "message"])
          assert.strictEqual(failure.error, error)
          assert.match(failure.message, message)
          assertRefused({ ...ended, stdout: "" }, message)
        }),
        { concurrency: 2 }
      )
  )
})
