/** SPEC §17: when an open file counts as detached, and what the stores then refuse. */
import * as Fs from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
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
      const options = { directory, files, tables: LogFileLmdb.tableNames, mapSizeBytes: 2 ** 24 }
      const opening = LogFileLmdb.open({ ...options, environment: "log" })
      const log = yield* Effect.acquireRelease(opening, ({ close }) => close)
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
