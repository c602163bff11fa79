import { join } from "node:path"
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as CommandInProcess from "./CommandInProcess.ts"

/** Removed when the scope closes. */
export const temporaryDirectory = TemporaryDirectory.make("e2e")

/** These commands use signals or `process.exit`, or pass their streams to a child. */
const needProcess: ReadonlySet<unknown> = new Set(["serve", "lock"])

const inProcess = (line: ReadonlyArray<string>, input?: string) =>
  needProcess.has(line[0])
    ? Effect.die(new Error(`sealog ${line[0]} needs a process of its own: use sealogProcess`))
    : CommandInProcess.run(line, input === undefined ? {} : { input })

/** Runs one command in this process. */
export const sealog = (...line: ReadonlyArray<string>) => inProcess(line)

/** Runs one command that must succeed, and returns what it printed. */
export const succeed = (...line: ReadonlyArray<string>) =>
  Effect.map(sealog(...line), (ended) => {
    assert.strictEqual(ended.code, 0, ended.stderr)
    return ended.stdout
  })

/** Runs one command with this text on its stdin. */
export const sealogReading = (input: string, ...line: ReadonlyArray<string>) =>
  inProcess(line, input)

/** Runs one command in its own process, to test signals, exits, crashes and operating system errors. */
export const sealogProcess = NodeProcess.run
export const { serve, start } = NodeProcess

/** Returns the first lines of a long-running command, then interrupts it. */
export const lines = (count: number, ...commandArguments: ReadonlyArray<string>) =>
  Effect.scoped(
    Effect.flatMap(CommandInProcess.start(commandArguments), (running) => running.lines(count))
  )

/** A fresh KEK file and a data directory that does not exist yet. */
export const fresh = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const kekFile = join(directory, "kek")
  const generated = yield* sealog("kek", "generate", "--out", kekFile)
  assert.strictEqual(generated.code, 0, generated.stderr)
  return { directory: join(directory, "data"), kekFile, nodeName: "a" }
})

/** Like `fresh`, for a node that stays in plaintext until the test encrypts it. */
export const freshInPlaintext = Effect.map(fresh, (options) => ({
  ...options,
  launch: NodeProcess.inPlaintext
}))

/** Asserts the exit code and that stdout is a single line, and parses that line as JSON. */
export const json = (ended: NodeProcess.Ended, code = 0): unknown => {
  assert.strictEqual(ended.code, code, ended.stderr + ended.stdout)
  assert.match(ended.stdout, /^[^\n]+\n$/)
  return JSON.parse(ended.stdout)
}

/**
 * Asserts that the command failed with one line on stderr and no stack trace. Stdout must be empty or, with
 * `--json`, hold the same error as JSON.
 */
export const assertRefused = (ended: NodeProcess.Ended, sentence: RegExp, code = 1) => {
  if (ended.stdout !== "") {
    const { error, message } = json(ended, code) as { error: string; message: string }
    assert.strictEqual(ended.stdout, `${JSON.stringify({ error, message })}\n`)
    assert.include(ended.stderr, `${message.replace(/\s+/g, " ").trim()} (${error})`)
  }
  // A command that has to wait for other nodes reports that first.
  const reason = ended.stderr.replace(/^(sealog: waiting [^\n]+\n)+/, "")
  assert.match(reason, /^sealog: [^\n]+\n$/)
  assert.match(reason, sentence)
  assert.notMatch(ended.stderr, /\.[jt]s:\d+/)
  assert.strictEqual(ended.code, code)
}

/** Sends a signal and returns how the process ended. */
export const stop = (node: NodeProcess.Running, signal: NodeJS.Signals) =>
  Effect.suspend(() => {
    node.kill(signal)
    return node.end
  })
