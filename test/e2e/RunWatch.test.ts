/** `sealog run --watch` replaces its command when the variables change, and at no other time. */
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

/** The shell's own messages, such as "Terminated", must not count as lines of `sealog`. */
const loop = "exec 2>/dev/null; while :; do sleep 0.1; done"
const service = `trap 'echo end; exit' TERM; echo "$A"; ${loop}`
/** Reports SIGTERM and keeps running. SIGUSR2 ends it with 7. */
const stubborn = `trap 'echo term' TERM; trap 'exit 7' USR2; echo "$A"; ${loop}`
const restarted = "sealog: restarting the command, because A changed\n"

const watching = Effect.fnUntraced(function* (line: ReadonlyArray<string>, address?: string) {
  const at = ["--endpoint", address ?? (yield* servedNode).address]
  const kv = (...words: ReadonlyArray<string>) => Process.succeed("kv", ...words, ...at)
  yield* kv("put", "shared/A", "zq0")
  yield* kv("put", "app/A", "zq1")
  const prefixes = ["--prefix", "shared/", "--prefix", "app/"]
  const running = yield* Process.start(["run", ...at, "--watch", ...prefixes, ...line])
  yield* running.firstLine
  return { kv, running }
})

it.live(
  "a change restarts the command, unlike the same value, an overridden value or a refused key",
  () =>
    Effect.gen(function* () {
      const { kv, running } = yield* watching(["sh", "-c", service])
      yield* kv("put", "app/PATH", "zq")
      yield* running.said(/keeps its old values: the key app\/PATH .*\(VariableRefused\)/)
      yield* kv("put", "app/A", "zq1")
      yield* kv("put", "shared/A", "zq2")
      yield* kv("put", "shared/B", "zq")
      yield* kv("delete", "app/PATH")
      yield* running.said(/because B changed/)
      yield* running.lines(3)
      yield* kv("delete", "app/A")
      yield* running.lines(5)
      const { stderr, stdout } = yield* Process.stop(running, "SIGTERM")
      expect(stdout).toBe("zq1\nend\nzq1\nend\nzq2\nend\n")
      expect(stderr).toMatch(
        /^[^\n]+\n[^\n]+\n[^\n]+no key has the prefix "app\/"[^\n]+\n[^\n]+\n$/
      )
      expect(stderr).not.toContain("zq")
    })
)

it.live(
  "the next command waits for the children of a shell, and `run` ends with a command's own code",
  () =>
    Effect.gen(function* () {
      const child = `trap 'sleep 1; echo end; exit' TERM; echo "$A"; ${loop}`
      const script = '[ "$A" = zq1 ] || { echo "$A"; exit 7; }; sh -c "$0"; echo never'
      const { kv, running } = yield* watching(["sh", "-c", script, child])
      yield* kv("put", "app/A", "zq2")
      expect(yield* running.end).toMatchObject({
        code: 7,
        stdout: "zq1\nend\nzq2\n",
        stderr: restarted
      })
    })
)

it.live("a command that ignores SIGTERM is killed after --grace", () =>
  Effect.gen(function* () {
    const script = `trap '' TERM; echo "$A"; [ "$A" = zq1 ] || exit 7; ${loop}`
    const { kv, running } = yield* watching(["--grace", "1s", "sh", "-c", script])
    yield* kv("put", "app/A", "zq2")
    yield* running.said(/1 s after SIGTERM; sending SIGKILL/)
    expect(yield* running.end).toMatchObject({ code: 7, stdout: "zq1\nzq2\n" })
  })
)

it.live.each([
  ["SIGTERM", 7, "zq1\nterm\nterm\n"],
  ["SIGHUP", 129, "zq1\nterm\n"]
] as const)(
  "%s during the grace period reaches the command, and no new command starts",
  ([signal, code, stdout]) =>
    Effect.gen(function* () {
      const { kv, running } = yield* watching(["--grace", "5m", "sh", "-c", stubborn])
      yield* kv("put", "app/A", "zq2")
      yield* running.lines(2)
      running.kill(signal)
      if (signal === "SIGTERM")
        yield* Effect.tap(running.lines(3), () => Effect.sync(() => running.kill("SIGUSR2")))
      expect(yield* running.end).toMatchObject({ code, stdout })
    })
)

it.live("another signal during the grace period lets the restart go on", () =>
  Effect.gen(function* () {
    const { kv, running } = yield* watching(["--grace", "5m", "sh", "-c", stubborn])
    yield* kv("put", "app/A", "zq2")
    yield* running.lines(2)
    running.kill("SIGUSR2")
    expect(yield* running.lines(3)).toEqual(["zq1", "term", "zq2"])
    expect((yield* Process.stop(running, "SIGUSR2")).code).toBe(7)
  })
)

it.live("a change does not revive a command that is shutting down after SIGTERM", () =>
  Effect.gen(function* () {
    const { kv, running } = yield* watching(["--grace", "0", "sh", "-c", stubborn])
    running.kill("SIGTERM")
    yield* running.lines(2)
    yield* kv("delete", "app/A")
    yield* running.said(/no key has/)
    // A second reading shows that the first has had its chance to restart the command.
    yield* kv("put", "app/PATH", "zq")
    expect(yield* running.said(/VariableRefused/)).not.toContain("restarting")
    expect(yield* Process.stop(running, "SIGUSR2")).toMatchObject({
      code: 7,
      stdout: "zq1\nterm\n"
    })
  })
)

it.live("`run` exits with 127 if the command is gone at a restart", () =>
  Effect.gen(function* () {
    const file = join(yield* Process.temporaryDirectory, "service")
    writeFileSync(file, `#!/bin/sh\n${service}\n`, { mode: 0o700 })
    const { kv, running } = yield* watching([file])
    rmSync(file)
    yield* kv("put", "app/A", "zq2")
    const { code, stderr } = yield* running.end
    expect([code, stderr]).toEqual([127, expect.stringContaining("CommandNotRun")])
  })
)

it.live("values that are too large for the system leave the command running", () =>
  Effect.gen(function* () {
    const { kv, running } = yield* watching(["sh", "-c", service])
    // The refused key hides the steps. Linux accepts at most 6 MiB, whatever the size of the stack.
    yield* kv("put", "app/PATH", "zq")
    for (let index = 0; index < 56; index++)
      yield* kv("put", `${index % 2 ? "app" : "shared"}/V${index}`, "x".repeat(120_000))
    yield* kv("delete", "app/PATH")
    yield* running.said(/keeps its old values: .*too large for this system/)
    expect((yield* Process.stop(running, "SIGTERM")).stdout).toBe("zq1\nend\n")
  })
)

it.live("an outage leaves the command running with one line, and the next change arrives", () =>
  Effect.gen(function* () {
    const options = yield* Process.fresh
    const node = yield* Process.serve(options)
    const { kv, running } = yield* watching(["sh", "-c", service], node.address)
    yield* Process.stop(node, "SIGKILL")
    const line = yield* running.said(/keeps its old values, and sealog keeps trying.*\n/)
    yield* Process.serve({ ...options, listen: node.address })
    yield* kv("put", "app/A", "zq2")
    expect(yield* running.lines(3)).toEqual(["zq1", "end", "zq2"])
    expect((yield* Process.stop(running, "SIGTERM")).stderr).toBe(line + restarted)
  })
)
