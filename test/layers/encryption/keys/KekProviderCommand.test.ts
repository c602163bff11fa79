/** SPEC §4: reading a KEK from a command's output, and the ways in which the command can fail. */

import { execFile } from "node:child_process"
import { randomBytes } from "node:crypto"
import { existsSync } from "node:fs"
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../../../scripts/processes/Asking.ts"
import * as KekProviderCommand from "../../../../src/layers/encryption/keys/KekProviderCommand.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { skipWithout } from "../../../support/Programs.ts"

const load = (options: KekProviderCommand.Options) =>
  Effect.flatMap(KekProvider, (provider) => provider.load).pipe(
    Effect.provide(KekProviderCommand.layer(options))
  )
const directory = Effect.acquireRelease(
  Effect.promise(() => mkdtemp(join(tmpdir(), "sealog-kek-"))),
  (path) => Effect.promise(() => rm(path, { recursive: true, force: true }))
)

describe("loading the KEK from a shell command", () => {
  it.live("accepts the command's output as raw bytes, base64 or hex", () =>
    Effect.gen(function* () {
      const bytes = randomBytes(32)
      const path = join(yield* directory, "kek")
      yield* Effect.promise(() => writeFile(path, bytes))
      for (const command of [`cat ${path}`, `base64 ${path}`, `od -An -vtx1 ${path}`]) {
        const kek = yield* load({ command })
        expect(kek?.material.export().equals(bytes), command).toBe(true)
      }
    })
  )

  it.live(
    "fails with KekUnavailable, without revealing the output, if the command fails or prints the wrong number of bytes",
    () =>
      Effect.gen(function* () {
        const secret = "x".repeat(31)
        for (const [command, reason, detail] of [
          [`printf ${secret}`, "wrongSize", /31/],
          ["true", "wrongSize", /0 bytes/],
          [`printf ${secret}; exit 3`, "unreachable", /exited with code 3/],
          ["no-such-tool 2>/dev/null", "unreachable", /exited with code 127/],
          [`printf ${secret}\0`, "unreachable", /cannot be started/],
          ["kill -9 $$", "unreachable", /killed by SIGKILL/],
          ["yes 2>/dev/null", "wrongSize", /more than 1024/],
          ["head -c 2000 /dev/zero; sleep 1000", "wrongSize", /more than 1024/],
          ["head -c 100000 /dev/zero", "wrongSize", /more than 1024/]
        ] as const) {
          const failure = yield* Effect.flip(load({ command }))
          expect(failure, command).toMatchObject({ _tag: "KekUnavailable", reason })
          expect(failure.message).toMatch(detail)
          expect(failure.message).not.toContain(secret)
        }
      })
  )

  it.live.each([
    ["exit 2", true],
    ["false | cat", true],
    ["exit 77", false],
    ["while echo; do sleep 1; done 2>/dev/null & exit 77", false],
    ["", false],
    [" ", false],
    ["no-such-tool 2>/dev/null", false],
    ["echo short", false]
  ] as const)(
    "sets `isTemporary` on its error only if a retry could succeed (command: %j)",
    ([command, isTemporary]) =>
      Effect.map(Effect.flip(load({ command })), (failure) =>
        expect(failure.isTemporary).toBe(isTemporary)
      )
  )

  it.live.each([
    ["the shell waits for it", "sleep 1000", "wait"],
    ["the shell has exited", "sleep 1000", "exit"],
    // No signal reaches this child. It ends when it cannot write any more.
    ["it has left the process group", `perl -e 'setpgrp; $| = 1; sleep 1 while print " "'`, "exit"]
  ] as const)(
    "times out if a child of the command hangs, and ends that child, even if %s",
    ([, child, end]) =>
      Effect.gen(function* () {
        if (child.startsWith("perl")) skipWithout("perl")
        const path = join(yield* directory, "child")
        const command = `${child} & echo $! > ${path}; ${end}`
        const failure = yield* Effect.flip(load({ command, timeoutMillis: 500 }))
        expect(failure.message).toMatch(/no answer in 500 ms/)
        expect(failure.isTemporary).toBe(true)
        const pid = Number(yield* Effect.promise(() => readFile(path, "utf8")))
        // Signal 0 fails if the process no longer exists.
        const isGone = Effect.sync(() => {
          try {
            return !process.kill(pid, 0)
          } catch {
            return true
          }
        })
        yield* answered(Effect.map(isGone, (isSo) => isSo || undefined))
      })
  )

  it.live("fails with KekUnavailable if the process has no descriptor left for the command", () =>
    Effect.gen(function* () {
      const from = (path: string) =>
        JSON.stringify(new URL(`../../../../src/${path}.ts`, import.meta.url))
      const program = `
        import { openSync } from "node:fs"
        import * as Effect from "effect/Effect"
        import { layer } from ${from("layers/encryption/keys/KekProviderCommand")}
        import { KekProvider } from ${from("services/encryption/KekProvider")}
        const { stdout } = process
        try { for (;;) openSync("/dev/null") } catch {}
        const load = Effect.provide(KekProvider.use(({ load }) => load), layer({ command: "true" }))
        stdout.write(String(await Effect.runPromise(Effect.flip(load))))`
      const line = [
        "-c",
        'ulimit -n 256 && exec "$@"',
        "sh",
        process.execPath,
        "--input-type=module",
        "--eval",
        program
      ]
      const { stdout } = yield* Effect.promise(() => promisify(execFile)("sh", line))
      expect(stdout).toMatch(/KekUnavailable.*EMFILE/)
    })
  )
})

describe.concurrent("a KEK command that leaves a process with its output", () => {
  const key = "ab".repeat(32)
  const outcomeOf = (command: string, timeoutMillis = 10_000) =>
    Effect.match(load({ command, timeoutMillis }), {
      onFailure: ({ isTemporary }) => (isTemporary ? "retry" : "final"),
      onSuccess: (kek) => kek?.material.export().toString("hex")
    })

  it.live.each([
    ["prints the key", `echo ${key}`, key, undefined],
    ["fails", "exit 1", "retry", undefined],
    ["exits with 77 after a key", `echo ${key}; exit 77`, "final", undefined],
    ["exits with 77 long after a key", `echo ${key}; sleep 1.2; exit 77`, "final", undefined],
    ["prints a greeting before the key", `echo started; echo ${key}`, "retry", 1_500]
  ] as const)("lets that agent run and print, if the command %s", ([, end, outcome, millis]) =>
    Effect.gen(function* () {
      const folder = yield* directory
      const agent = "while [ -e pause ]; do sleep 0.1; done; head -c 1000000 /dev/zero && : >alive"
      const command = `cd ${folder}; : >pause; (${agent}) 2>/dev/null & ${end}`
      expect(yield* outcomeOf(command, millis)).toBe(outcome)
      yield* Effect.promise(() => rm(join(folder, "pause")))
      const isAlive = Effect.sync(() => existsSync(join(folder, "alive")) || undefined)
      yield* Effect.timeout(answered(isAlive), "10 seconds")
    })
  )

  it.live("waits for a key that this process prints long after the shell's exit", () =>
    Effect.gen(function* () {
      const late = `sleep 1.2; echo ${key.slice(2)}; while [ -d ${yield* directory} ]; do sleep 0.1; done`
      expect(yield* outcomeOf(`printf ab; (${late}) 2>/dev/null &`)).toBe(key)
    })
  )
})
