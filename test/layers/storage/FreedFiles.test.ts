/** SPEC §18: a worker thread frees the blocks of a replaced file, and the file is closed in the end. */
import { createHook } from "node:async_hooks"
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { StateCondition } from "../../../src/services/storage/StateCondition.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { replaceState, storesIn } from "../../support/SnapshotStores.ts"

/** Returns a function that lists what keeps the blocks of the file that is at `path` now. */
function holdersOf(path: string) {
  const { dev, ino } = statSync(path)
  const isSame = (other: string) => {
    const stats = statSync(other, { throwIfNoEntry: false })
    return stats?.ino === ino && stats.dev === dev
  }
  return () => [
    ...(isSame(path) ? ["name"] : []),
    ...readdirSync("/proc/self/fd")
      .filter((name) => isSame(`/proc/self/fd/${name}`))
      .map(() => "descriptor"),
    ...(readFileSync("/proc/self/maps", "utf8").includes(` ${ino} `) ? ["map"] : [])
  ]
}

/** Returns what held the file at the last request to a worker thread, and what holds it after `work`. */
const observe = Effect.fnUntraced(function* <E>(path: string, work: Effect.Effect<void, E>) {
  const holders = holdersOf(path)
  let last: ReadonlyArray<string> = []
  const hook = createHook({
    init: (_id, type) => {
      const now = /^(FSREQ|FILEHANDLECLOSEREQ)/.test(type) ? holders() : []
      if (now.length > 0) last = now
    }
  }).enable()
  yield* Effect.ensuring(
    work,
    Effect.sync(() => hook.disable())
  )
  return { last, after: holders() }
})

it.live(
  "the disk blocks of a replaced log or state file are freed on a worker thread, so the main thread is not blocked",
  (context) =>
    Effect.gen(function* () {
      if (!existsSync("/proc/self/maps")) return context.skip("this system has no /proc")
      const directory = yield* TemporaryDirectory.make("freed-files")
      const fileIn = (folder: string) => join(directory, folder, "data.mdb")
      yield* Effect.gen(function* () {
        const { writeAnew } = yield* RaftLogStore
        const { removeOld } = yield* StateStore
        const { setAside } = Option.getOrThrow(yield* Effect.serviceOption(StateCondition))
        const replace = Effect.provideContext(
          replaceState,
          yield* Effect.context<RaftLogStore | StateStore>()
        )
        const unlinked = { last: ["descriptor"], after: [] }
        expect(yield* observe(fileIn("log"), writeAnew)).toEqual(unlinked)
        expect(yield* observe(fileIn("state/0"), Effect.andThen(replace, removeOld))).toEqual(
          unlinked
        )
        yield* Effect.andThen(setAside, replace)
        yield* Effect.repeat(Effect.sleep(10), {
          while: () => existsSync(join(directory, "state/1"))
        })
        expect(yield* observe(fileIn("state/damaged"), setAside)).toEqual(unlinked)
      }).pipe(Effect.provide(storesIn(directory)))
    })
)
