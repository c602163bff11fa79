/** SPEC §8, §16: an interrupted start or restore closes every file that it has opened. */
import { existsSync, readdirSync, readlinkSync, realpathSync, rmSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { NodeName, restoreSnapshot, runProcedure } from "../../../src/index.ts"
import * as Interruptions from "../../support/Interruptions.ts"
import { kek } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import * as RestoreSources from "../../support/RestoreSources.ts"

const openFilesIn = (directory: string): ReadonlyArray<string> =>
  readdirSync("/proc/self/fd")
    .map((descriptor) => Result.try(() => readlinkSync(`/proc/self/fd/${descriptor}`)))
    .flatMap((link) => Result.getOrElse(link, () => []))
    .filter((path) => path.startsWith(directory))

const target = Effect.map(temporaryDirectory, (parent) => join(realpathSync(parent), "data"))

it.live("an interrupted start leaves no file open, and the next start succeeds", (context) =>
  Effect.gen(function* () {
    if (!existsSync("/proc/self/fd")) return context.skip("this system does not list open files")
    const directory = yield* target
    const start = RestoreSources.valueIn(directory)
    yield* Interruptions.atEachFileStep(
      start,
      Effect.fnUntraced(function* ({ step }) {
        expect(openFilesIn(directory), `step ${step}`).toEqual([])
        yield* start
        rmSync(directory, { recursive: true })
      })
    )
  })
)

it.live("an interrupted restore leaves no file open, and no directory or a whole one", (context) =>
  Effect.gen(function* () {
    if (!existsSync("/proc/self/fd")) return context.skip("this system does not list open files")
    const directory = yield* target
    const { file: from } = yield* RestoreSources.make
    const restore = restoreSnapshot({ from, directory, nodeName: NodeName.make("n1") })
    yield* Interruptions.atEachFileStep(
      Effect.provide(runProcedure(restore), kek()),
      Effect.fnUntraced(function* ({ isDone, step }) {
        expect(openFilesIn(directory), `step ${step}`).toEqual([])
        if (!isDone && !existsSync(directory)) return
        expect(yield* RestoreSources.valueIn(directory), `step ${step}`).toBe("kept")
        rmSync(directory, { recursive: true })
      })
    )
  })
)
