/** SPEC §8: a child process inherits none of a node's files, whenever the node has opened them. */
import { execFileSync, spawnSync } from "node:child_process"
import { closeSync, existsSync, openSync } from "node:fs"
import { join } from "node:path"
import { Worker } from "node:worker_threads"
import { beforeEach, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { KekProviderNone, open } from "../../../src/index.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { StateCondition } from "../../../src/services/storage/StateCondition.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { replaceState, storesIn } from "../../support/SnapshotStores.ts"

beforeEach(({ skip }) => skip(!existsSync("/proc/self/fd"), "this system has no /proc"))

/** Lists the descriptors of a real child that lead into the directory. */
const inheritedFrom = (directory: string) =>
  Effect.sync(() =>
    execFileSync("sh", ["-c", "ls -l /proc/$$/fd"], { encoding: "utf8" })
      .split("\n")
      .filter((line) => line.includes(directory))
  )

const module = join(import.meta.dirname, "../../../src/layers/storage/CloseOnExec.ts")
const fresh = TemporaryDirectory.make("close-on-exec")

it.live("a child holds no file after a start, a new log, a new state or a staged state", () =>
  Effect.gen(function* () {
    const directory = yield* fresh
    const steps = Effect.gen(function* () {
      const { setAside } = Option.getOrThrow(yield* Effect.serviceOption(StateCondition))
      const { stage } = yield* StateStore
      const { writeAnew } = yield* RaftLogStore
      for (const step of [Effect.void, writeAnew, replaceState, setAside, replaceState, stage]) {
        yield* step
        expect(yield* inheritedFrom(directory)).toEqual([])
      }
    }).pipe(Effect.scoped, Effect.provide(storesIn(directory)))
    yield* Effect.andThen(steps, steps)
  })
)

it.live("a child holds no file of `open` in a process whose descriptors have gaps", () =>
  Effect.gen(function* () {
    const directory = yield* fresh
    const descriptors = Array.from({ length: 200 }, () => openSync("/dev/null", "r"))
    const close = (isGap: boolean) => {
      for (const each of descriptors) if ((each % 20 === 0) === isGap) closeSync(each)
    }
    yield* Effect.addFinalizer(() => Effect.sync(() => close(false)))
    close(true)
    yield* Effect.acquireRelease(
      Effect.promise(() => open({ directory, plaintext: true })),
      (store) => Effect.promise(() => store.close())
    )
    expect(yield* inheritedFrom(directory)).toEqual([])
  })
)

it.live("a child holds no file of the directory of a log in a database", () =>
  Effect.gen(function* () {
    const directory = yield* fresh
    const log = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
    const node = Layer.provide(SharedNode.layerKv({ directory }), [log, KekProviderNone.layer])
    expect(yield* Effect.provide(inheritedFrom(directory), node)).toEqual([])
  })
)

it.live("a child holds no file that a worker thread has opened", () =>
  Effect.gen(function* () {
    const directory = yield* fresh
    const entry = join(import.meta.dirname, "../../../src/index.ts")
    const program = `
      const { parentPort, workerData: { directory, entry } } = require("node:worker_threads")
      import(entry).then(async ({ open }) => {
        const store = await open({ directory, plaintext: true })
        parentPort.once("message", () => store.close()).postMessage("open")
      })`
    const worker = new Worker(program, { eval: true, workerData: { directory, entry } })
    const next = (event: string) =>
      Effect.promise(() => new Promise((done, fail) => worker.once(event, done).on("error", fail)))
    yield* next("message")
    const inherited = yield* inheritedFrom(directory)
    worker.postMessage("close")
    yield* next("exit")
    expect(inherited).toEqual([])
  })
)

it.live("a child holds no file if `fstat` rejects the descriptors of addons, as in Deno", () =>
  Effect.gen(function* () {
    const directory = yield* fresh
    const program = `
      import { execFileSync } from "node:child_process"
      import fs from "node:fs"
      import { syncBuiltinESMExports } from "node:module"
      import { open } from "lmdb"
      import { mark } from ${JSON.stringify(module)}
      fs.fstatSync = () => { throw new Error("EBADF") }
      syncBuiltinESMExports()
      const list = () => execFileSync("sh", ["-c", "ls -l /proc/$$/fd"], { encoding: "utf8" })
      open({ path: process.argv[1], noSubdir: false })
      const before = list()
      mark(process.argv[1] + "/data.mdb")
      console.log(before.includes("data.mdb"), list().includes("data.mdb"))`
    const line = ["--input-type=module", "-e", program, directory]
    const options = { cwd: import.meta.dirname, encoding: "utf8" } as const
    expect(execFileSync(process.execPath, line, options)).toBe("true false\n")
  })
)

// Version 3 of `koffi` syncs stderr at the exit, and hangs if that fails, as it does on a broken disk.
it("a process that has loaded the addon exits even if its stderr cannot be synced", () => {
  const pathOnly = 0o10000000
  const stderr = openSync(import.meta.filename, pathOnly)
  const { status } = spawnSync(process.execPath, ["--import", module, "-e", "process.exit(70)"], {
    stdio: ["ignore", "ignore", stderr],
    timeout: 30_000,
    killSignal: "SIGKILL"
  })
  closeSync(stderr)
  expect(status).toBe(70)
})
