/** Calls a test back before each change of a directory, so that it can copy that moment or make it fail. */
import fs from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { temporaryDirectory } from "./ProcessSealog.ts"

const steps = [
  ...["mkdirSync", "renameSync", "rmSync", "rmdirSync", "fsync"].map((name) => [fs, name]),
  [fs.promises, "rm"]
] as Array<[Record<string, (...values: Array<unknown>) => unknown>, string]>

/** Runs `onStep` before each step of `work`. The step fails if `onStep` throws. It affects the process. */
export const beforeEach = <A, E, R>(work: Effect.Effect<A, E, R>, onStep: () => void) =>
  Effect.acquireUseRelease(
    Effect.sync(() => {
      let isInside = false
      const originals = steps.map(([owner, name]) => {
        const original = owner[name]!
        owner[name] = (...values) => {
          if (isInside) return original(...values)
          isInside = true
          try {
            onStep()
            return original(...values)
          } finally {
            isInside = false
          }
        }
        return original
      })
      syncBuiltinESMExports()
      return originals
    }),
    () => work,
    (originals) =>
      Effect.sync(() => {
        for (const [at, [owner, name]] of steps.entries()) owner[name] = originals[at]!
        syncBuiltinESMExports()
      })
  )

/** Lists the paths in a directory, down to the second level. */
export const listingOf = (directory: string): ReadonlyArray<string> =>
  fs.globSync(["*", "*/*"], { cwd: directory }).sort()

/** Returns a copy of `directory` for each listing that a kill of `work` could leave. */
export const remainsOf = Effect.fnUntraced(function* <A, E, R>(
  directory: string,
  work: Effect.Effect<A, E, R>
) {
  const parent = yield* temporaryDirectory
  const copies = new Map<string, string>()
  yield* beforeEach(work, () => {
    const listing = listingOf(directory).join(" ")
    if (copies.has(listing)) return
    const copy = join(parent, `${copies.size}`)
    fs.cpSync(directory, copy, { recursive: true })
    copies.set(listing, copy)
  })
  return [...copies.values()]
})
