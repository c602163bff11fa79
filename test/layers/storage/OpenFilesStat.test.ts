/** SPEC §17: when an open file counts as detached, and what the stores then refuse. */
import * as Fs from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { vi } from "vitest"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import * as LogFileLmdb from "../../../src/layers/storage/LogFileLmdb.ts"
import * as OpenFilesStat from "../../../src/layers/storage/OpenFilesStat.ts"
import { DataDirectory } from "../../../src/services/storage/DataDirectory.ts"
import { OpenFiles } from "../../../src/services/storage/OpenFiles.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"

const { system } = OpenFilesStat

/** Follows one file in a directory that is configured through a link. */
const open = Effect.fnUntraced(function* (sources: OpenFilesStat.Sources = system) {
  const root = yield* TemporaryDirectory.make("open-files")
  const [path, link, file] = [join(root, "data"), join(root, "link"), join(root, "data", "file")]
  Fs.mkdirSync(path)
  Fs.symlinkSync(path, link)
  Fs.writeFileSync(file, "entries")
  const layer = OpenFilesStat.layer({ directory: link }, sources)
  const built = yield* Effect.provideService(Layer.build(layer), DataDirectory, { path })
  const files = Context.get(built, OpenFiles)
  files.follow("log", file)
  return { ...files, file, link, path }
})

const openLog = (directory: string, files: OpenFiles) => {
  const options = { directory, files, tables: LogFileLmdb.tableNames, mapSizeBytes: 2 ** 24 }
  const opening = LogFileLmdb.open({ ...options, environment: "log" })
  return Effect.acquireRelease(opening, ({ close }) => close)
}

const reporting = (fields: () => Partial<OpenFilesStat.Stats>): OpenFilesStat.Sources => ({
  stat: async (path) => ({ ...(await system.stat(path)), ...fields() }),
  fstat: async (descriptor) => ({ ...(await system.fstat(descriptor)), ...fields() })
})

it.live(
  "the check for deleted or moved data files reports the log as deleted only when its last hard link is gone, even if a copy has its path",
  () =>
    Effect.gen(function* () {
      const { check, file } = yield* open()
      Fs.linkSync(file, `${file}.link`)
      expect(yield* check).toBeUndefined()
      Fs.rmSync(file)
      expect(yield* check).toMatchObject({ isLogDeleted: false })
      Fs.copyFileSync(`${file}.link`, file)
      Fs.appendFileSync(`${file}.link`, "more")
      expect(yield* check).toMatchObject({ isLogDeleted: false })
      Fs.rmSync(`${file}.link`)
      expect(yield* check).toMatchObject({ isLogDeleted: true })
    })
)

it.live(
  "the check for deleted or moved data files reports that the symbolic link to the data directory was removed",
  () =>
    Effect.gen(function* () {
      const { check, link } = yield* open()
      Fs.unlinkSync(link)
      expect((yield* check)?.detail).toContain(link)
    })
)

it.live(
  "the check for deleted or moved data files reports no problem if inode numbers change while the file grows",
  () =>
    Effect.gen(function* () {
      let ino = 0n
      const { check, file } = yield* open(
        reporting((): Partial<OpenFilesStat.Stats> => {
          Fs.appendFileSync(file, "more")
          return { ino: ino++ }
        })
      )
      expect(yield* check).toBeUndefined()
    })
)

it.live(
  "the check for deleted or moved data files repeats its last result while `stat` fails with EIO",
  () =>
    Effect.gen(function* () {
      let isFailing = true
      const stat = (path: string) =>
        isFailing ? Promise.reject({ code: "EIO" }) : system.stat(path)
      const { check, file } = yield* open({ ...system, stat })
      Fs.rmSync(file)
      expect(yield* check).toBeUndefined()
      isFailing = false
      expect(yield* check).toBeDefined()
      isFailing = true
      expect(yield* check).toBeDefined()
    })
)

it.live(
  "the check for deleted or moved data files reports no problem if the node itself replaces the file during the check",
  () =>
    Effect.gen(function* () {
      const stat = (path: string): Promise<OpenFilesStat.Stats> => {
        Fs.writeFileSync(`${file}.next`, "")
        follow("log", `${file}.next`)
        Fs.rmSync(file, { force: true })
        return system.stat(path)
      }
      const { check, file, follow } = yield* open({ ...system, stat })
      expect(yield* check).toBeUndefined()
    })
)

it.live(
  "the log keeps writing to its old file if the directory is deleted while the log is copied to a new file",
  () =>
    Effect.gen(function* () {
      const files = yield* open()
      const { path: directory } = files
      const log = yield* openLog(directory, files)
      const { tables } = log
      const key = Buffer.from("key")
      yield* log.writeAnew(key, () => {
        Fs.rmSync(directory, { recursive: true })
        return key
      })
      expect(log.tables).toBe(tables)
      expect(yield* Effect.promise(() => log.commit(() => tables.meta.put(key, key)))).toBe(true)
    })
)

it.live(
  "the store refuses to create, complete or remove a copy of the state while the log's directory is moved away",
  () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("open-files")
      const stores = Layer.provide(Node.stores({ directory }), NodeConfigLive.layer())
      const store = Context.get(yield* Layer.build(stores), StateStore)
      const staging = yield* store.stage
      Fs.renameSync(join(directory, "log"), join(directory, "moved"))
      const refusal = { _tag: "DataDirectoryFailure", cause: expect.stringContaining("was moved") }
      expect(yield* Effect.flip(store.stage)).toMatchObject(refusal)
      expect(yield* Effect.flip(staging.complete)).toMatchObject(refusal)
      expect(yield* Effect.flip(store.removeOld)).toMatchObject(refusal)
      Fs.renameSync(join(directory, "moved"), join(directory, "log"))
      yield* (yield* store.stage).complete
    })
)

describe("an open data file", () => {
  /** Changes what the path leads to, but not the open file. */
  const named = (fields: Partial<OpenFilesStat.Stats>) => ({
    ...system,
    stat: reporting(() => fields).stat
  })

  it.live("is detached if its path leads to the same inode number on another disk", () =>
    Effect.gen(function* () {
      const { check } = yield* open(named({ dev: -1n, size: 0n }))
      expect(yield* check).toMatchObject({ isLogDeleted: false })
    })
  )

  it.live("is detached if a file has replaced its directory", () =>
    Effect.gen(function* () {
      const { check, path } = yield* open()
      Fs.renameSync(path, `${path}.moved`)
      Fs.writeFileSync(path, "")
      expect(yield* check).toMatchObject({ isLogDeleted: false })
    })
  )

  it.live("is not detached if its path and its descriptor show the same new inode number", () =>
    Effect.gen(function* () {
      const { fstat } = reporting(() => ({ ino: -1n }))
      const { check } = yield* open({ ...named({ ino: -1n, size: 0n }), fstat })
      expect(yield* check).toBeUndefined()
    })
  )

  it.live("without a descriptor is detached only while its path leads nowhere", () =>
    Effect.gen(function* () {
      const { check, file, follow } = yield* open()
      follow("log", `${file}.later`)
      expect(yield* check).toMatchObject({ isLogDeleted: false })
      Fs.writeFileSync(`${file}.later`, "")
      expect(yield* check).toBeUndefined()
    })
  )

  it.live.each([0, 1])(
    "is attached again when its path is back, even if `fstat` call %i finds nothing",
    (failingCall) =>
      Effect.gen(function* () {
        let callCount = 0
        const fstat = (descriptor: number) =>
          callCount++ % 2 === failingCall
            ? Promise.reject({ code: "ENOENT" })
            : system.fstat(descriptor)
        const { check, file } = yield* open({ ...named({ ino: -1n }), fstat })
        Fs.renameSync(file, `${file}.moved`)
        expect(yield* check).toBeDefined()
        Fs.renameSync(`${file}.moved`, file)
        expect(yield* check).toBeUndefined()
      })
  )

  it.live("does not count as deleted if it never had a link count", (context) =>
    Effect.gen(function* () {
      context.skip(!Fs.existsSync("/proc/self/fd"), "this system has no /proc")
      const stat = () => Promise.reject({ code: "ENOENT" })
      const { check, file, follow } = yield* open({ ...system, stat })
      const descriptor = Fs.openSync(file, "r")
      Fs.rmSync(file)
      follow("log", `/proc/self/fd/${descriptor}`)
      Fs.closeSync(descriptor)
      expect(yield* check).toMatchObject({ isLogDeleted: false })
    })
  )

  it.live("is closed when the node follows another file, so that its disk space is freed", () =>
    Effect.gen(function* () {
      const fstat = vi.fn(system.fstat)
      const { check, file, follow } = yield* open({ ...system, fstat })
      Fs.rmSync(file)
      yield* check
      const [descriptor] = fstat.mock.lastCall!
      follow("log", `${file}.later`)
      expect(() => Fs.fstatSync(descriptor)).toThrow("EBADF")
    })
  )
})

describe("a copy of the log to a new file, while the open file is detached", () => {
  const detached = { detail: "the file was moved", isLogDeleted: false }
  const key = Buffer.from("key")
  const logWhere = Effect.fnUntraced(function* (isDetached: (directory: string) => boolean) {
    const directory = yield* TemporaryDirectory.make("open-files")
    const check = Effect.sync(() => (isDetached(directory) ? detached : undefined))
    return { directory, log: yield* openLog(directory, { check, follow: () => {} }) }
  })

  it.live("does not begin", () =>
    Effect.gen(function* () {
      const { log } = yield* logWhere(() => true)
      const recordOf = vi.fn(() => key)
      yield* log.writeAnew(key, recordOf)
      expect(recordOf).not.toHaveBeenCalled()
    })
  )

  it.live("fails if the copy's own rename has detached the file, and the next step fails", () =>
    Effect.gen(function* () {
      let isCopied = false
      const { directory, log } = yield* logWhere(
        (root) => isCopied && !Fs.existsSync(join(root, "log/successor.unfinished/data.mdb"))
      )
      const copy = log.writeAnew(key, () => {
        isCopied = true
        Fs.rmSync(join(directory, "log/successor.unfinished/lock.mdb"))
        return key
      })
      expect(yield* Effect.flip(copy)).toMatchObject({ code: "ENOENT" })
    })
  )
})
