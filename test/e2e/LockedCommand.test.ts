/** SPEC §23: no process that `sealog lock` has started keeps running without the lock. */
import { spawnSync } from "node:child_process"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Process from "../support/ProcessSealog.ts"
import { skipWithout } from "../support/Programs.ts"
import * as SharedNode from "../support/SharedNode.ts"

const sharedNode = SharedNode.make(Effect.flatMap(Process.fresh, Process.serve))

/** Returns whether the process is running. A zombie counts only if it has other threads (`l`). */
const isRunning = (pid: number) => {
  const { stdout } = spawnSync("ps", ["-o", "stat=", "-p", `${pid}`], { encoding: "utf8" })
  return /^[^Z]|l/.test(stdout.trim())
}

const hasEnded = (pid: number) => answered(Effect.sync(() => (isRunning(pid) ? undefined : true)))

/** A module for `--import`. It kills `sealog` right after `sealog` has started the locked command. */
const dieAfterSpawn = `
import processes from "node:child_process"
import { syncBuiltinESMExports } from "node:module"
const { spawn } = processes
processes.spawn = (name, ...rest) => {
  const child = spawn(name, ...rest)
  if (name === "sh") process.kill(process.pid, "SIGKILL")
  return child
}
syncBuiltinESMExports()`

/** A Python program whose first thread ends, while a second thread keeps running. */
const endFirstThread = `
import ctypes, os, threading, time
def work():
    while ") Z " not in open("/proc/self/stat").read(): time.sleep(0.01)
    os.write(2, b"alone\\n")
    os.closerange(1, 3)
    time.sleep(600)
threading.Thread(target=work).start()
ctypes.CDLL(None).pthread_exit(None)`

interface Options extends NodeProcess.Launch {
  /** Builds the locked shell command from the command that starts the child shell. */
  readonly around?: (job: string) => string
}

/**
 * Starts `sealog lock` with a shell command that runs `body` in a child shell. `DIR` in `body` stands for a
 * temporary directory.
 */
const locked = Effect.fnUntraced(function* (body: string, options: Options = {}) {
  const { around = (job) => `${job}; echo over` } = options
  const { address, prefix } = yield* sharedNode
  const directory = yield* Process.temporaryDirectory
  const at = (name: string) => join(directory, name)
  const line = around(`sh -c 'echo $$ > ${at("pid")}; ${body.replaceAll("DIR", directory)}'`)
  const lock = yield* NodeProcess.start(
    [...["lock", `${prefix}job`, "--ttl", "2", "--endpoint", address], ...["--", "sh", "-c", line]],
    options
  )
  const pid = yield* answered(
    Effect.sync(
      () => (existsSync(at("pid")) && Number(readFileSync(at("pid"), "utf8"))) || undefined
    )
  )
  // A job that survived would keep the output of `sealog` open, and the scope would wait for that output.
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => isRunning(pid) && process.kill(pid, "SIGKILL"))
  )
  return { at, lock, pid }
})

describe("a subprocess of the command that `sealog lock` runs", () => {
  it.live.each(["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"] as const)(
    "gets time to clean up when `sealog` receives %s, and has ended before the lock is released",
    (signal) =>
      Effect.gen(function* () {
        const slow = `trap "sleep 3; touch DIR/saved; exit" TERM; while :; do sleep 0.1; done`
        const { at, lock, pid } = yield* locked(slow)
        lock.kill(signal)
        yield* lock.end
        assert.isFalse(isRunning(pid))
        assert.isTrue(existsSync(at("saved")), "it was killed in the middle of its work")
      }).pipe(Effect.scoped)
  )

  const forever = "while :; do sleep 0.1; done"

  it.live("ends if `sealog` is killed", () =>
    Effect.gen(function* () {
      const { lock, pid } = yield* locked(forever)
      lock.kill("SIGKILL")
      yield* lock.end
      yield* hasEnded(pid)
    }).pipe(Effect.scoped)
  )

  it.live("ends if `sealog` is killed right after it has started the command", () =>
    Effect.gen(function* () {
      const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(dieAfterSpawn)}`
      const { lock, pid } = yield* locked(forever, { environment: { NODE_OPTIONS } })
      assert.strictEqual((yield* lock.end).signal, "SIGKILL")
      yield* hasEnded(pid)
    }).pipe(Effect.scoped)
  )

  it.live.each(["SIGTERM", "SIGKILL"] as const)(
    "ends when `sealog` receives %s, even if its own parent has already exited",
    (signal) =>
      Effect.gen(function* () {
        const around = (job: string) => `(${job} &); echo orphaned >&2; ${forever}`
        const { lock, pid } = yield* locked(forever, { around })
        yield* lock.said(/orphaned/)
        lock.kill(signal)
        yield* lock.end
        yield* hasEnded(pid)
      }).pipe(Effect.scoped)
  )

  describe.each([
    ["is running", (job: string) => `${job}; echo over`],
    ["has exited", (job: string) => `(${job} &); ${forever}`]
  ])("whose parent %s", (_what, around) => {
    it.live("ends with `sealog`, even if its first thread has ended", (context) =>
      Effect.gen(function* () {
        if (process.platform !== "linux") return context.skip("the program reads /proc")
        skipWithout("python3")
        const environment = { PROGRAM: endFirstThread }
        const { lock, pid } = yield* locked('exec python3 -c "$PROGRAM"', { around, environment })
        yield* lock.said(/alone/)
        assert.isTrue(isRunning(pid))
        lock.kill("SIGTERM")
        yield* lock.end
        assert.isFalse(isRunning(pid))
      }).pipe(Effect.scoped)
    )
  })

  it.live("ends with `sealog`, even if it has cleared its environment variables", () =>
    Effect.gen(function* () {
      const { lock, pid } = yield* locked(forever, { around: (job) => `exec env -i ${job}` })
      lock.kill("SIGTERM")
      yield* lock.end
      assert.isFalse(isRunning(pid))
    }).pipe(Effect.scoped)
  )

  it.live("ends if `sealog` is killed, even if it ignores SIGTERM", () =>
    Effect.gen(function* () {
      const { lock, pid } = yield* locked(`trap "" TERM; echo deaf >&2; ${forever}`)
      yield* lock.said(/deaf/)
      lock.kill("SIGKILL")
      yield* lock.end
      yield* hasEnded(pid)
    }).pipe(Effect.scoped)
  )

  it.live(
    "keeps running after `sealog` exits if it was detached and started without _SEALOG_LOCKS",
    () =>
      Effect.gen(function* () {
        const around = (job: string) =>
          `(env -u _SEALOG_LOCKS ${job} >/dev/null 2>&1 &); echo orphaned >&2; ${forever}`
        const { lock, pid } = yield* locked(forever, { around })
        yield* lock.said(/orphaned/)
        lock.kill("SIGTERM")
        yield* lock.end
        assert.isTrue(isRunning(pid))
      }).pipe(Effect.scoped)
  )
})

/** A module for `--import`. With it, `sealog` finds no `/bin/sh`, as in a distroless image. */
const hideShell = `
import processes from "node:child_process"
import { syncBuiltinESMExports } from "node:module"
const { spawn } = processes
processes.spawn = (name, ...rest) => spawn(name === "/bin/sh" ? "/no/sh" : name, ...rest)
syncBuiltinESMExports()`

/** Starts one copy of itself. Each process prints its id, and exits a while after SIGTERM. */
const slowJob = `
process.on("SIGTERM", () => setTimeout(process.exit, 300))
setTimeout(() => {}, 100_000)
console.log(String(process.pid))
if (process.argv[1] === undefined)
  require("node:child_process").spawn(process.execPath, [...process.execArgv, "child"], { stdio: "inherit" })`

const withoutProc = [
  "unshare",
  "-m",
  "/bin/sh",
  "-c",
  'mount -t tmpfs none /proc && exec "$@"',
  "sh"
]
const withoutTools = ["env", "PATH=/no/tools"]
const withoutShell = [
  ...withoutTools,
  `NODE_OPTIONS=--import=data:text/javascript,${encodeURIComponent(hideShell)}`
]

describe("`sealog lock` in a slim image", () => {
  const startJob = Effect.fnUntraced(function* (wrapper: ReadonlyArray<string>) {
    const { address, prefix } = yield* sharedNode
    const job = ["--", process.execPath, "-e", slowJob]
    const lock = yield* NodeProcess.start(["lock", `${prefix}job`, "--endpoint", address, ...job], {
      wrapper
    })
    const pids = (yield* lock.lines(2)).map(Number)
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => pids.filter(isRunning).map((pid) => process.kill(pid, "SIGKILL")))
    )
    return { lock, pids, next: ["lock", `${prefix}job`, "--endpoint", address, "--"] }
  })

  describe.each([
    ["tools", withoutTools],
    ["a shell", withoutShell]
  ])("without %s", (_what, wrapper) => {
    it.live("stops the command and its child before the next holder starts", (context) =>
      Effect.gen(function* () {
        if (process.platform !== "linux") return context.skip("other systems need `ps`")
        const { lock, next, pids } = yield* startJob(wrapper)
        lock.kill("SIGTERM")
        const { stdout } = yield* NodeProcess.run(...next, "ps", "-o", "stat=", "-p", pids.join())
        assert.notMatch(stdout, /^[^Z]/m)
        assert.strictEqual((yield* lock.end).code, 130)
      }).pipe(Effect.scoped)
    )

    it.live("stops the command and its child if `sealog` is killed", (context) =>
      Effect.gen(function* () {
        if (process.platform !== "linux") return context.skip("other systems need `ps`")
        const { lock, pids } = yield* startJob(wrapper)
        lock.kill("SIGKILL")
        yield* Effect.forEach(pids, hasEnded)
      }).pipe(Effect.scoped)
    )
  })

  it.live("stops the command itself even if the system lists no processes", (context) =>
    Effect.gen(function* () {
      if (spawnSync(withoutProc[0]!, [...withoutProc.slice(1), "true"]).status !== 0)
        return context.skip("hiding /proc needs root and `unshare`")
      const { lock, next, pids } = yield* startJob(withoutProc)
      lock.kill("SIGTERM")
      yield* NodeProcess.run(...next, "true")
      assert.deepStrictEqual(pids.map(isRunning), [false, true])
    }).pipe(Effect.scoped)
  )
})

it.live.each(["", "/dev/null/job", "no-such-program"])(
  "`sealog lock` exits with 1 and an error if its command cannot be run: %j",
  (name) =>
    Effect.gen(function* () {
      const { address, prefix } = yield* sharedNode
      const { code, stderr } = yield* NodeProcess.run(
        "lock",
        `${prefix}job`,
        "--endpoint",
        address,
        "--",
        name
      )
      assert.strictEqual(code, 1, stderr)
      assert.include(stderr, "could not be run")
    })
)
