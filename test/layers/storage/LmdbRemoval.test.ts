/** SPEC §8: a file that a node replaces keeps no bytes, unless somebody else has a name for it. */
import * as fs from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { dirname, join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import { vi } from "vitest"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import * as LmdbRemoval from "../../../src/layers/storage/LmdbRemoval.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { StateCondition } from "../../../src/services/storage/StateCondition.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { LogLines } from "../../support/LogLines.ts"
import { replaceState, storesIn } from "../../support/SnapshotStores.ts"

const renewLog = RaftLogStore.use(({ writeAnew }) => writeAnew)
const removeOld = StateStore.use(({ removeOld }) => removeOld)
const renewState = Effect.andThen(replaceState, removeOld)
const setAside = Effect.flatMap(
  Effect.serviceOption(StateCondition),
  (condition) => Option.getOrThrow(condition).setAside
)

const place = Effect.gen(function* () {
  const root = yield* TemporaryDirectory.make("lmdb-removal")
  const scope = yield* Effect.scope
  const lines = new LogLines()
  const fileIn = (folder: string) => join(root, "data", folder, "data.mdb")
  return {
    root,
    fileIn,
    warnings: () => lines.all.map(({ message }) => message),
    /** Keeps a descriptor of the file, as another process may. Returns a function that reads its size. */
    inherit: (folder: string) =>
      Effect.acquireRelease(
        Effect.sync(() => fs.openSync(fileIn(folder), "r")),
        (descriptor) => Effect.sync(() => fs.closeSync(descriptor))
      ).pipe(
        Scope.provide(scope),
        Effect.map((descriptor) => () => fs.fstatSync(descriptor).size),
        Effect.tap((size) => Effect.sync(() => expect(size()).toBeGreaterThan(0)))
      ),
    leave: (folder: string) => {
      fs.mkdirSync(dirname(fileIn(folder)))
      fs.writeFileSync(fileIn(folder), "plaintext")
    },
    withStores: <A, E>(body: Effect.Effect<A, E, RaftLogStore | StateStore>) =>
      body.pipe(
        Effect.provide(storesIn(join(root, "data"))),
        Effect.provide(Logger.layer([lines.logger]))
      )
  }
})

const replaced = [
  ["log", renewLog],
  ["state/0", renewState]
] as const

describe("a process that still holds a descriptor of an old data file", () => {
  for (const [folder, renew] of replaced) {
    it.live(`sees an empty file once the node has replaced the file in the folder ${folder}`, () =>
      Effect.gen(function* () {
        const { inherit, warnings, withStores } = yield* place
        const size = yield* withStores(
          Effect.flatMap(inherit(folder), (sizeNow) => Effect.map(renew, sizeNow))
        )
        expect([size, warnings()]).toEqual([0, []])
      })
    )
  }

  it.live(
    "sees an empty file if it belonged to an unfinished copy of the state that the node has abandoned",
    () =>
      Effect.gen(function* () {
        const { inherit, withStores } = yield* place
        const stage = StateStore.use((store) => Effect.andThen(store.stage, inherit("state/1")))
        expect(yield* withStores(Effect.map(Effect.scoped(stage), (size) => size()))).toBe(0)
      })
  )

  for (const folder of ["log/successor.unfinished", "state/7"]) {
    it.live(
      `sees an empty file once the node's next start has removed the leftover folder ${folder}`,
      () =>
        Effect.gen(function* () {
          const { inherit, leave, withStores } = yield* place
          yield* withStores(Effect.void)
          leave(folder)
          const size = yield* inherit(folder)
          expect(yield* withStores(Effect.sync(size))).toBe(0)
        })
    )
  }

  it.live("sees an empty file once the node has replaced a log file of 100 MB", () =>
    Effect.gen(function* () {
      const { fileIn, inherit, withStores } = yield* place
      yield* withStores(Effect.void)
      fs.truncateSync(fileIn("log"), 100_000_001)
      const size = yield* inherit("log")
      yield* withStores(renewLog)
      expect(size()).toBe(0)
    })
  )

  it.live(
    "sees an empty file once a new attempt to copy the log has removed the unfinished earlier copy",
    () =>
      Effect.gen(function* () {
        const { inherit, leave, withStores } = yield* place
        yield* withStores(
          Effect.gen(function* () {
            leave("log/successor.unfinished")
            const size = yield* inherit("log/successor.unfinished")
            yield* renewLog
            expect(size()).toBe(0)
          })
        )
      })
  )

  for (const [name, remove] of [
    ["`removeOld` deletes that file", removeOld],
    ["another damaged file replaces it", setAside]
  ] as const) {
    it.live(
      `still sees the data of a state file that was set aside as damaged, until ${name}`,
      () =>
        Effect.gen(function* () {
          const { fileIn, inherit, warnings, withStores } = yield* place
          const size = yield* withStores(
            Effect.tap(inherit("state/0"), Effect.andThen(setAside, replaceState))
          )
          expect(fs.existsSync(fileIn("state/0"))).toBe(false)
          expect(size()).toBeGreaterThan(0)
          yield* withStores(remove)
          expect([size(), warnings()]).toEqual([0, []])
        })
    )
  }
})

describe("a node that truncates a replaced data file to erase its content", () => {
  type Call = "open" | "stat" | "truncate" | "sync" | "close"

  /** Makes one call fail for each file that is opened to be emptied. */
  const refuse = (call: Call) => {
    const { open } = fs.promises
    const fail = () => Promise.reject(Object.assign(new Error("ESTALE"), { code: "ESTALE" }))
    const faultyOpen: typeof open = async (path, flags, mode) => {
      if (flags !== "r+") return open(path, flags, mode)
      if (call === "open") return fail()
      const file = await open(path, flags, mode)
      const close = file.close.bind(file)
      return Object.assign(file, { [call]: call === "close" ? () => close().then(fail) : fail })
    }
    const publish = Effect.sync(syncBuiltinESMExports)
    return Effect.acquireRelease(
      Effect.sync(() => vi.spyOn(fs.promises, "open").mockImplementation(faultyOpen)),
      (spy) => Effect.sync(() => spy.mockRestore()).pipe(Effect.andThen(publish))
    ).pipe(Effect.andThen(publish))
  }

  const fileBytes = 100_000_001
  for (const [folder, renew] of replaced) {
    const replaceWithout = Effect.fnUntraced(function* (call: Call) {
      const { fileIn, inherit, warnings, withStores } = yield* place
      yield* withStores(Effect.void)
      fs.truncateSync(fileIn(folder), fileBytes)
      const size = yield* inherit(folder)
      yield* withStores(Effect.andThen(refuse(call), renew))
      return [size(), warnings()]
    })

    it.live.each([
      ["open", "cannot write it"],
      ["stat", "could not be emptied .*ESTALE"],
      ["truncate", "could not be emptied .*ESTALE"]
    ] as const)(
      `only logs a warning if the system call %s fails on the file in the folder ${folder}`,
      ([call, warning]) =>
        Effect.map(replaceWithout(call), (result) =>
          expect(result).toEqual([fileBytes, [expect.stringMatching(`${folder}.* ${warning}`)]])
        )
    )

    it.live.each(["sync", "close"] as const)(
      `still empties the file in the folder ${folder}, without a warning, if the system call %s fails`,
      (call) => Effect.map(replaceWithout(call), (result) => expect(result).toEqual([0, []]))
    )
  }
})

describe("a node, which normally truncates a replaced data file, leaves the file intact", () => {
  const links = {
    "a hard link": (file: string, copy: string) => fs.linkSync(file, join(copy, "data.mdb")),
    "a symbolic link": (file: string, copy: string) => {
      fs.renameSync(file, join(copy, "data.mdb"))
      fs.symlinkSync(join(copy, "data.mdb"), file)
    }
  }
  const directoryLink = (file: string, copy: string) => {
    fs.renameSync(dirname(file), copy)
    fs.symlinkSync(copy, dirname(file))
  }
  const cases = [
    ...replaced.flatMap((each) => Object.entries(links).map((link) => [...each, ...link] as const)),
    ["state/0", renewState, "a link to its directory", directoryLink] as const
  ]
  for (const [folder, renew, kind, link] of cases) {
    it.live(`and warns that a copy remains if the file in ${folder} has ${kind}`, () =>
      Effect.gen(function* () {
        const { fileIn, root, warnings, withStores } = yield* place
        const copy = join(root, "copy")
        yield* withStores(Effect.void)
        fs.mkdirSync(copy)
        link(fileIn(folder), copy)
        const { size } = fs.statSync(join(copy, "data.mdb"))
        yield* withStores(renew)
        expect(fs.statSync(join(copy, "data.mdb")).size).toBeGreaterThanOrEqual(size)
        expect(warnings()).toEqual([expect.stringMatching(`${folder}.* this copy remains`)])
      })
    )
  }

  it.live("if the replacement fails after the file was unlinked", () =>
    Effect.gen(function* () {
      const { fileIn, inherit, withStores } = yield* place
      yield* withStores(Effect.void)
      const size = yield* inherit("log")
      const unlink = Effect.sync(() => fs.rmSync(fileIn("log")))
      const unsynced = Effect.andThen(unlink, Effect.fail("EIO"))
      const replacement = LmdbRemoval.emptyingAfter(dirname(fileIn("log")), unsynced)
      expect(yield* Effect.flip(replacement)).toBe("EIO")
      expect(size()).toBeGreaterThan(0)
    })
  )

  it.live(
    "if it is still the current state file, and only its hard link in `damaged` is removed",
    () =>
      Effect.gen(function* () {
        const { inherit, warnings, withStores } = yield* place
        const size = yield* withStores(
          Effect.tap(inherit("state/0"), Effect.andThen(setAside, removeOld))
        )
        expect(size()).toBeGreaterThan(0)
        expect(warnings()).toEqual([])
      })
  )

  it.live("until the last open snapshot reader of that file closes", () =>
    Effect.gen(function* () {
      const { inherit, withStores } = yield* place
      yield* withStores(
        Effect.gen(function* () {
          const size = yield* inherit("state/0")
          const scope = yield* Scope.make()
          const view = yield* Scope.provide((yield* StateStore).snapshot, scope)
          yield* replaceState
          const removal = yield* Effect.forkChild(removeOld)
          yield* renewLog
          expect(view.stored.range("meta", { limit: 1 })).toHaveLength(1)
          expect(size()).toBeGreaterThan(0)
          yield* Scope.close(scope, Exit.void)
          yield* Fiber.join(removal)
          expect(size()).toBe(0)
        })
      )
    })
  )

  it.live("if it is a superseded copy of the state that still has an open reader", () =>
    Effect.gen(function* () {
      const { fileIn, withStores } = yield* place
      const overtake = Effect.gen(function* () {
        const store = yield* StateStore
        const older = yield* store.stage
        older.begunAt(0 as LogIndex)
        const reader = yield* older.complete
        yield* Effect.flip(store.install(older, Effect.fail("undecided")))
        yield* renewState
        expect(fs.statSync(fileIn("state/1")).size).toBeGreaterThan(0)
        expect(reader.range("kv", { limit: 1 })).toEqual([])
      })
      yield* withStores(Effect.scoped(overtake))
    })
  )
})
