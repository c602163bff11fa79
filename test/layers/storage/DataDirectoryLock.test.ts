/** SPEC §8: one opening of a data directory at a time, across layers and real processes. */
import { spawn } from "node:child_process"
import {
  chmodSync,
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { beforeEach, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as CsprngNode from "../../../src/layers/node/CsprngNode.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"
import * as LinuxProcess from "../../../src/layers/storage/LinuxProcess.ts"
import { DataDirectory } from "../../../src/services/storage/DataDirectory.ts"
import { LeftoverFiles } from "../../../src/services/storage/LeftoverFiles.ts"
import * as BuiltPrograms from "../../support/BuiltPrograms.ts"

const temporaryDirectory = TemporaryDirectory.make("lock")

/** Opens the directory and runs `inside` while it is held. */
const opened = <A, E, R>(directory: string, inside: Effect.Effect<A, E, R>) =>
  Effect.andThen(DataDirectory, inside).pipe(Effect.provide(DataDirectoryLock.layer({ directory })))

const program = BuiltPrograms.pathOf("test/support/ProcessLockHolder.ts")

/**
 * Starts a process that tries to take the lock. `answer` is its first output, and `end` returns its stderr.
 */
const holder = (directory: string) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      const child = spawn(process.execPath, [program, directory])
      const stderr = text(child.stderr)
      const answer = new Promise<string>((resolve) =>
        child.stdout.once("data", (bytes: Buffer) => resolve(bytes.toString().trim()))
      )
      const end = new Promise<string>((resolve) => child.once("exit", () => resolve(stderr)))
      return { child, answer: Effect.promise(() => answer), end: Effect.promise(() => end) }
    }),
    ({ child, end }) =>
      Effect.andThen(
        Effect.sync(() => child.kill("SIGKILL")),
        end
      )
  )

describe("DataDirectoryLock", () => {
  it.live("creates a missing data directory with mode 0700", () =>
    Effect.gen(function* () {
      const directory = join(yield* temporaryDirectory, "a", "b")
      const { path } = yield* opened(directory, DataDirectory)
      expect(statSync(path).mode & 0o777).toBe(0o700)
    })
  )

  it.live("resets the node's files to mode 0600 if other users can read them", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const own = ["BALLAST", "LOCK", "NODE-KEY", "PEER-KEYS"].map((name) => join(directory, name))
      for (const path of own) {
        writeFileSync(path, "")
        chmodSync(path, 0o644)
      }
      yield* opened(directory, Effect.void)
      expect(own.map((path) => statSync(path).mode & 0o777)).toEqual(own.map(() => 0o600))
    })
  )

  it.live(
    "refuses to lock a directory a second time in one process until the first lock is released",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        const inside = Effect.gen(function* () {
          const error = yield* Effect.flip(opened(directory, Effect.void))
          // Closing the file of the refused opening must not drop the lock of the first.
          const other = yield* holder(directory)
          return [error, yield* other.answer]
        })
        const [error, answer] = yield* opened(directory, Effect.scoped(inside))
        expect(error).toMatchObject({ _tag: "DataDirectoryLocked", directory })
        expect(String(error)).toContain("another node of this program")
        expect(answer).toBe("refused")
        yield* opened(directory, Effect.void)
      })
  )

  it.live("refuses to lock an already locked directory through a symbolic link", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const link = join(yield* temporaryDirectory, "link")
      symlinkSync(directory, link)
      const error = yield* opened(directory, Effect.flip(opened(link, Effect.void)))
      expect(error).toMatchObject({ _tag: "DataDirectoryLocked", directory, isSameProcess: true })
    })
  )

  it.live("refuses another process while it is held, and stays held after that refusal", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const answers = Effect.gen(function* () {
        const first = yield* holder(directory)
        const second = yield* holder(directory)
        return [yield* first.answer, yield* second.answer]
      })
      expect(yield* opened(directory, Effect.scoped(answers))).toEqual(["refused", "refused"])
    })
  )

  it.live("is released when its process is killed", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      yield* opened(directory, Effect.void)
      const first = yield* holder(directory)
      expect(yield* first.answer).toBe("locked")
      const error = yield* Effect.flip(opened(directory, Effect.void))
      expect(String(error)).not.toContain("another node of this program")
      expect(error).toMatchObject({ _tag: "DataDirectoryLocked", directory })
      first.child.kill("SIGKILL")
      expect(yield* first.end).toBe("")
      yield* opened(directory, Effect.void)
    })
  )

  it.live("fails with DataDirectoryFailure if the directory's path is a regular file", () =>
    Effect.gen(function* () {
      const file = join(yield* temporaryDirectory, "file")
      writeFileSync(file, "")
      const error = yield* Effect.flip(opened(file, Effect.void))
      expect(error).toMatchObject({ _tag: "DataDirectoryFailure", operation: "create" })
    })
  )

  // This runs in another process, because a call that hangs here could not be interrupted.
  it.live(
    "fails instead of hanging if creating the directory returns ENOENT, as under /proc",
    (context) =>
      Effect.gen(function* () {
        context.skip(!existsSync("/proc/self"), "there is no /proc that takes no directory")
        for (const directory of ["/proc/no-such", "/proc/no-such/data"]) {
          const { answer } = yield* holder(directory)
          expect(yield* answer).toMatch(/^failed: .*cannot be used \(create\): .*ENOENT/)
        }
      })
  )
})

const answerOfOther = (directory: string) =>
  Effect.scoped(Effect.flatMap(holder(directory), ({ answer }) => answer))

const onStores = (directory: string, stores = Node.stores) =>
  Effect.provide(
    Layer.provide(stores({ directory }), Layer.merge(CsprngNode.layer, NodeConfigLive.layer()))
  )

const recordsIn = (directory: string) =>
  readdirSync(join(directory, "log")).filter((name) => name.startsWith("node-"))

const record = (directory: string, identity: string) => {
  mkdirSync(join(directory, "log"), { recursive: true })
  writeFileSync(join(directory, "log", `node-${identity}.unfinished`), "")
}

describe("a node, which records its process id in its data directory in case its POSIX lock on the file LOCK is lost,", () => {
  beforeEach(({ skip }) => skip(process.platform !== "linux", "only Linux has /proc"))

  it.live(
    "keeps another process out of the directory after losing that lock, but not out of a copy of the directory",
    () =>
      Effect.gen(function* () {
        const [directory, copy] = [yield* temporaryDirectory, yield* temporaryDirectory]
        for (const start of ["first start", "restart"]) {
          yield* Effect.gen(function* () {
            cpSync(directory, copy, { recursive: true })
            expect(yield* answerOfOther(directory), start).toBe("refused")
            expect(yield* (yield* LeftoverFiles).read).toEqual([])
          }).pipe(onStores(directory))
          expect(recordsIn(directory)).toEqual([])
        }
        expect(recordsIn(copy)).toHaveLength(1)
        expect(yield* onStores(directory)(answerOfOther(copy))).toBe("locked")
      })
  )

  it.live("keeps another process out even if it loses that lock before its stores are open", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      mkdirSync(join(directory, "log"))
      writeFileSync(join(directory, "LOCK"), "")
      const answer = Effect.suspend(() => {
        readFileSync(join(directory, "LOCK"))
        return answerOfOther(directory)
      }).pipe(Effect.provide(DataDirectoryLock.layerOfNode({ directory })))
      expect(yield* answer).toBe("refused")
    })
  )

  it.live(
    "no longer blocks the directory once it has ended, even if another process has its process id and has LOCK open",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        record(directory, LinuxProcess.own!.replace(/-.*/, "-1"))
        yield* Effect.acquireRelease(
          Effect.sync(() => openSync(join(directory, "LOCK"), "a")),
          (descriptor) => Effect.sync(() => closeSync(descriptor))
        )
        expect(yield* answerOfOther(directory)).toBe("locked")
      })
  )

  it.live(
    "starts again after a crash, and removes the old process id records, whichever process they name",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        yield* onStores(directory)(Effect.void)
        const threads = readdirSync("/proc/self/task").map((id) => {
          const stat = readFileSync(`/proc/self/task/${id}/stat`, "latin1")
          return `${id}-${stat.split(") ").at(-1)!.split(" ")[19]}`
        })
        expect(threads).toContain(LinuxProcess.own)
        for (const identity of [...threads, "99999999-1", "1-1", "self"])
          record(directory, identity)
        const records = yield* onStores(directory)(Effect.sync(() => recordsIn(directory)))
        expect(records).toEqual([`node-${LinuxProcess.own}.unfinished`])
      })
  )

  it.live("starts even if it cannot record its process id in the directory", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      yield* onStores(directory)(Effect.void)
      const path = join(directory, "log", `node-${LinuxProcess.own}.unfinished`)
      symlinkSync(join(directory, "nowhere"), path)
      expect(yield* onStores(directory)(Effect.sync(() => existsSync(path)))).toBe(false)
    })
  )

  it.live("records no process id if only an offline tool has the directory open", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const records = Effect.sync(() => recordsIn(directory))
      expect(yield* onStores(directory, Node.storesOfTool)(records)).toEqual([])
      expect(yield* opened(directory, records)).toEqual([])
    })
  )
})
