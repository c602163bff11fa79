/** SPEC §8: a node changes and deletes only its own files. */
import * as fs from "node:fs"
import { dirname, join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import * as StoppedNode from "../../../src/layers/node/StoppedNode.ts"
import * as DatabaseCache from "../../../src/layers/storage/DatabaseCache.ts"
import * as NewDataDirectory from "../../../src/layers/storage/NewDataDirectory.ts"
import { LeftoverFiles } from "../../../src/services/storage/LeftoverFiles.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { StateCondition } from "../../../src/services/storage/StateCondition.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { replaceState } from "../../support/SnapshotStores.ts"

const fresh = TemporaryDirectory.make("own-files")

const storesIn = (directory: string) =>
  Layer.provide(Node.stores({ directory, mayBeDamaged: true }), NodeConfigLive.layer())
const start = (directory: string) => Effect.provide(Effect.void, storesIn(directory))

/** A path that ends in a slash is an empty folder. */
function write(directory: string, paths: ReadonlyArray<string>): void {
  for (const path of paths.map((name) => join(directory, name))) {
    fs.mkdirSync(dirname(`${path}x`), { recursive: true })
    if (!path.endsWith("/")) fs.writeFileSync(path, "the only copy")
    fs.chmodSync(path, 0o755)
  }
}

const namesIn = (directory: string) =>
  fs.readdirSync(directory, { recursive: true, encoding: "utf8" }).sort()

const factsOf = (directory: string, names = ["", ...namesIn(directory)]) =>
  names.map((name) => {
    const { ctimeMs, mode, size } = fs.lstatSync(join(directory, name))
    return { name, mode, size, ctimeMs }
  })

describe("a new store", () => {
  it.live.each([
    "log/app.log",
    "log/archive/1.log",
    "log/upload.unfinished",
    "log/",
    "log",
    "state/app.json",
    "state/0/report.csv",
    "state/2027/report.csv",
    "state",
    "LOCK",
    "PROBE",
    "SOCKET"
  ])("asks for a directory of its own, and touches nothing, if a program has %s", (path) =>
    Effect.gen(function* () {
      const directory = yield* fresh
      write(directory, [path])
      const before = factsOf(directory)
      const { message } = yield* Effect.flip(start(directory))
      expect(message).toContain("a directory of its own")
      expect(factsOf(directory)).toEqual(before)
    })
  )

  it.live("opens beside files whose names do not collide, and leaves them alone", () =>
    Effect.gen(function* () {
      const directory = yield* fresh
      const others = [
        ".gitkeep",
        "lost+found/",
        "uploads/a.png",
        "state/.snapshot/1",
        "state/lost+found/"
      ]
      write(directory, others)
      const before = factsOf(directory, others)
      yield* Effect.andThen(start(directory), start(directory))
      expect(factsOf(directory, others)).toEqual(before)
    })
  )

  it.live("opens after a first start that was killed", () =>
    Effect.gen(function* () {
      const directory = yield* fresh
      write(directory, ["log.unfinished/data.mdb"])
      fs.writeFileSync(join(directory, "LOCK"), "")
      fs.writeFileSync(join(directory, "PROBE"), "durable?")
      yield* start(directory)
      expect(fs.readdirSync(directory).sort()).toEqual(["LOCK", "log", "state"])
    })
  )
})

describe("an existing store", () => {
  const foreign = [
    "log/rotate.sh",
    "log/upload.unfinished",
    "state/1/report.csv",
    "state/2.unfinished/report.csv",
    "state/3",
    "state/2027/report.csv",
    "state/damaged/photo.png",
    "state/0/notes/today.txt"
  ]

  it.live("keeps a program's files through a start and a scrub, and removes all of its own", () =>
    Effect.gen(function* () {
      const directory = yield* fresh
      yield* start(directory)
      write(directory, foreign)
      const before = factsOf(directory, [...foreign, "state/2027"])
      write(directory, ["state/8/data.mdb", "state/9.unfinished/lock.mdb", "state/10/"])
      const remains = yield* Effect.gen(function* () {
        yield* Option.getOrThrow(yield* Effect.serviceOption(StateCondition)).setAside
        yield* replaceState
        yield* (yield* StateStore).removeOld
        yield* (yield* RaftLogStore).writeAnew
        return yield* (yield* LeftoverFiles).read
      }).pipe(Effect.provide(storesIn(directory)))
      yield* start(directory)
      expect(factsOf(directory, [...foreign, "state/2027"])).toEqual(before)
      expect(namesIn(directory).filter((name) => /\.mdb$|^state\/(8|9|10)/.test(name))).toEqual([
        "log/data.mdb",
        "log/lock.mdb",
        "state/4/data.mdb",
        "state/4/lock.mdb"
      ])
      expect(new Set(remains.map(({ kind }) => kind))).toEqual(new Set(["unknown"]))
    })
  )

  it.live("keeps a program's files when its cache of a database is emptied", () =>
    Effect.gen(function* () {
      const directory = yield* fresh
      const cache = DatabaseCache.pathIn(directory)
      for (let round = 0; round < 2; round++) {
        yield* start(cache)
        if (round === 0) write(cache, ["notes.txt"])
        yield* DatabaseCache.empty(directory)
        expect(namesIn(directory)).toEqual(["database-cache", "database-cache/notes.txt"])
      }
    })
  )

  it.live("can use its cache again after emptying one that was a link, or had a stray file", () =>
    Effect.gen(function* () {
      const [directory, elsewhere] = [yield* fresh, yield* fresh]
      const cache = DatabaseCache.pathIn(directory)
      fs.symlinkSync(elsewhere, cache)
      for (let round = 0; round < 2; round++) {
        yield* start(cache)
        write(cache, ["log/data.mdb~"])
        yield* DatabaseCache.empty(directory)
      }
      yield* start(cache)
      expect(fs.readdirSync(directory)).toEqual(["database-cache"])
    })
  )
})

describe("a command", () => {
  it.live("finds no node in a program's folder, and touches nothing", () =>
    Effect.gen(function* () {
      const directory = yield* fresh
      write(directory, ["log/app.log"])
      const before = factsOf(directory)
      const failure = yield* Effect.flip(Layer.build(StoppedNode.stores({ directory })))
      expect([failure._tag, factsOf(directory)]).toEqual(["NoNodeInDirectory", before])
    })
  )

  it.live.each([
    { paths: ["log/upload.unfinished"] },
    { paths: ["restore.unfinished/", "state/2027/report.csv"] }
  ])("restores nothing into a folder with $paths", ({ paths }) =>
    Effect.gen(function* () {
      const directory = yield* fresh
      write(directory, paths)
      const before = factsOf(directory)
      const failure = yield* Effect.flip(NewDataDirectory.fill(directory, () => Effect.void))
      expect([failure._tag, factsOf(directory)]).toEqual(["DirectoryInUse", before])
    })
  )
})
