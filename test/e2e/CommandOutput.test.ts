/** What a command prints on an unusual system. `/dev/full` acts as a disk that is always full. */
import { spawnSync } from "node:child_process"
import { closeSync, existsSync, mkdirSync, openSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it, type TestContext } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("a command that cannot write to stdout", () => {
  it.live("exits with 1, and reports the failure on stderr", () =>
    Effect.gen(function* () {
      const out = join(yield* Process.temporaryDirectory, "kek")
      const full = openSync("/dev/full", "w")
      const ended = spawnSync(
        process.execPath,
        [BuiltPrograms.pathOf("src/main.ts"), "kek", "generate", "--out", out],
        {
          stdio: ["ignore", full, "pipe"],
          encoding: "utf8"
        }
      )
      closeSync(full)
      assert.strictEqual(ended.status, 1, ended.stderr)
      assert.match(ended.stderr, /^sealog: the answer could not be written to stdout [^\n]+\n$/)
      assert.isTrue(existsSync(out))
    })
  )
})

/**
 * Runs its arguments as the first command of a pipeline. Like a pager that quits, it turns the echo on
 * while the command runs. Prints whether the echo has stayed on, and what the terminal has shown.
 */
const pager = `
import os, pty, subprocess, sys, termios
screen, terminal = pty.openpty()
def set_echo(flag):
    mode = termios.tcgetattr(terminal)
    mode[3] = mode[3] & ~termios.ECHO | flag
    termios.tcsetattr(terminal, termios.TCSANOW, mode)
set_echo(0)
command = subprocess.Popen(sys.argv[2:], stdin=terminal, stderr=terminal, stdout=subprocess.PIPE)
with open(sys.argv[1], "w") as config:
    set_echo(termios.ECHO)
command.wait()
os.write(terminal, b".")
print("echo" if termios.tcgetattr(terminal)[3] & termios.ECHO else "silent", os.read(screen, 65536).decode())`

describe("a command whose output goes to a pager", () => {
  const paged = Effect.fnUntraced(function* (
    context: TestContext,
    ...nodeFlags: ReadonlyArray<string>
  ) {
    context.skip(spawnSync("python3", ["-V"]).status !== 0, "python3 is not installed")
    // The command waits for its configuration, so the mode changes after its start and before its exit.
    const config = join(yield* Process.temporaryDirectory, "config")
    spawnSync("mkfifo", [config])
    const program = [process.execPath, ...nodeFlags, BuiltPrograms.pathOf("src/main.ts")]
    const line = ["kv", "range", "--all", "--config", config, "--endpoint", `${config}/SOCKET`]
    return spawnSync("python3", ["-c", pager, config, ...program, ...line], { encoding: "utf8" })
      .stdout
  })

  it.live("leaves the terminal's mode to the pager, and still prints its error", (context) =>
    Effect.map(paged(context), (output) =>
      assert.match(output, /^echo sealog: .*EndpointUnreachable/)
    )
  )

  it.live("still prints an uncaught error", (context) => {
    const crash = 'process.exit=()=>process.nextTick(()=>{throw Error("planted")})'
    return Effect.map(paged(context, `--import=data:text/javascript,${crash}`), (output) =>
      assert.include(output, "Error: planted")
    )
  })
})

describe("a command on a system where LMDB's binary does not load", () => {
  it.live.each([
    [
      "/lib64/libc.so.6: version `GLIBC_2.33' not found",
      /too old.*glibc 2\.34.*compile LMDB.*GLIBC_2\.33/
    ],
    ["wrong ELF class: ELFCLASS64", /no binary that loads.*compile LMDB.*ELFCLASS64/]
  ] as const)("names the cause and the remedy, and exits with 70: %s", ([reason, sentence]) =>
    Effect.gen(function* () {
      const hook = `process.dlopen = () => { throw Object.assign(Error(${JSON.stringify(reason)}), { code: "ERR_DLOPEN_FAILED" }) }`
      const directory = yield* Process.temporaryDirectory
      const { status, stderr } = spawnSync(
        process.execPath,
        [
          `--import=data:text/javascript,${encodeURIComponent(hook)}`,
          BuiltPrograms.pathOf("src/main.ts"),
          ...["log", "dump", "--data-dir", directory]
        ],
        { encoding: "utf8" }
      )
      assert.match(stderr, sentence)
      assert.notInclude(stderr, "bug")
      assert.strictEqual(status, 70)
    })
  )
})

it.live("an offline command mentions a database's lost writes only for a cache", () =>
  Effect.gen(function* () {
    const directory = yield* Process.temporaryDirectory
    const dump = Process.sealog("log", "dump", "--data-dir", directory)
    Process.assertRefused(yield* dump, /`serve --data-dir` \(NoNodeInDirectory\)/)
    mkdirSync(join(directory, "database-cache"))
    Process.assertRefused(yield* dump, /only a cache.*writes that the database has lost/)
  })
)
