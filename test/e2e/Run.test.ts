/** `sealog run` passes keys, signals and the exit code between the store, its caller and a command. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

const served = Effect.gen(function* () {
  const at = ["--endpoint", (yield* servedNode).address]
  const put = (name: string, value: string) =>
    Process.succeed("kv", "put", `app/${name}`, value, ...at)
  yield* put("DB/PASSWORD", "sécret\n")
  return { at, put, run: ["run", ...at, "--prefix", "app/"] }
})

it.live(
  "`sealog run` passes stored keys as environment variables to its command, along with arguments and stdin, and returns its exit code",
  () =>
    Effect.gen(function* () {
      const { put, run } = yield* served
      yield* put("KEPT", "sécret")
      yield* put("PYTHONPATH", "lib")
      const script = 'echo "$DB_PASSWORD$KEPT $PYTHONPATH $0"; cat; exit 7'
      const { end } = yield* Process.start(
        [...run, "--no-override", "--allow", "PYTHONPATH", "--", "sh", "-c", script, "--help"],
        {
          environment: { KEPT: "mine" },
          input: "input"
        }
      )
      const { code, stderr, stdout } = yield* end
      expect([code, stdout]).toEqual([7, "sécret\nmine lib --help\ninput"])
      expect(stderr).toBe("")
      const unchosen = yield* Process.start([...run, "--allow", "PYTHONPATH", "--", "true"], {
        environment: { KEPT: "mine" }
      })
      Process.assertRefused(yield* unchosen.end, /stored values: KEPT\./)
    })
)

it.live("`sealog run` lets a later prefix override an earlier one, and names an empty prefix", () =>
  Effect.gen(function* () {
    const { at, put } = yield* served
    yield* put("own/PASSWORD", "own")
    yield* put("DB/HOST", "db")
    const prefixes = ["app/DB/", "none/", "app/own/"].flatMap((text) => ["--prefix", text])
    const script = 'echo "$HOST $PASSWORD"'
    expect(
      yield* Process.sealogProcess("run", ...at, ...prefixes, "sh", "-c", script)
    ).toMatchObject({
      code: 0,
      stdout: "db own\n",
      stderr: 'sealog: no key has the prefix "none/"; using the other prefixes\n'
    })
  })
)

it.live("`sealog run` passes on each signal, and lets the command choose the exit code", () =>
  Effect.gen(function* () {
    const { run } = yield* served
    const signals = ["SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const
    const script = `for (const name of process.argv.slice(1)) process.on(name, () => console.log(name))
      process.on("SIGTERM", () => process.exit(0)); setInterval(() => {}, 1000); console.log("ready")`
    const running = yield* Process.start([...run, "--", process.execPath, "-e", script, ...signals])
    for (const [index, signal] of [...signals, "SIGTERM" as const].entries()) {
      yield* running.lines(index + 1)
      running.kill(signal)
    }
    expect(yield* running.end).toMatchObject({ code: 0, stdout: `ready\n${signals.join("\n")}\n` })
  })
)

it.live("`sealog run` stops the command when it is killed itself", () =>
  Effect.gen(function* () {
    const { run } = yield* served
    const running = yield* Process.start([...run, "--", "sh", "-c", "echo ready; exec sleep 1000"])
    yield* running.firstLine
    running.kill("SIGKILL")
    // The command holds stdout open, so `end` waits for the command too.
    expect((yield* running.end).signal).toBe("SIGKILL")
  })
)

it.live("`sealog run` exits as a shell does if the command is killed or cannot start", () =>
  Effect.gen(function* () {
    const { run } = yield* served
    const end = (...line: ReadonlyArray<string>) => Process.sealog(...run, "--", ...line)
    expect((yield* end("sh", "-c", "kill $$")).code).toBe(143)
    Process.assertRefused(yield* end("/no/such/program"), /CommandNotRun/, 127)
    Process.assertRefused(yield* end(""), /CommandNotRun/, 127)
    Process.assertRefused(yield* end(import.meta.dirname), /CommandNotRun/, 126)
    Process.assertRefused(
      yield* end("true", "x".repeat(8_000_000)),
      /too large for this system/,
      126
    )
  })
)

it.live(
  "`sealog run` starts no command unless it gets valid flags and a --prefix, with keys that are allowed as environment variables",
  () =>
    Effect.gen(function* () {
      const { at, put } = yield* served
      yield* put("NODE_OPTIONS", "x")
      for (const [flags, sentence] of [
        [[], /--prefix/],
        [["--prefix", ""], /not empty/],
        [["--prefix", "app/DB/", "--prefix", ""], /not empty/],
        [["--prefix", "a/", "--prefix", "b/"], /"a\/" or the prefix "b\/".*PrefixEmpty/],
        [["--prefix", "app/DB/", "--grace", "1s"], /add --watch.*GraceWithoutWatch/],
        [["--prefix", "app/DB/", "--watch", "--grace", "soon"], /--grace.*a duration such as/],
        [["--prefix", "other/", "--watch"], /PrefixEmpty/],
        [["--prefix", "other/"], /PrefixEmpty/],
        [["--prefix", "app/", "--override"], /VariableRefused/]
      ] as const) {
        Process.assertRefused(yield* Process.sealog("run", ...at, ...flags, "--", "true"), sentence)
      }
    })
)
