/** SPEC §16: a node of the last release does not start on what a killed restore has left. */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import { LevelLimit } from "../../src/services/membership/LevelLimit.ts"
import * as FileSteps from "../support/FileSteps.ts"
import { assertRefused, succeed, temporaryDirectory } from "../support/ProcessSealog.ts"
import * as RestoreSources from "../support/RestoreSources.ts"

const commit = ReleasedPrograms.previous
const program = await ReleasedPrograms.commandOf(commit)

it.live("the last release refuses an unfinished restore, which can then be run again", (context) =>
  Effect.gen(function* () {
    if (program === undefined)
      return context.skip(`no history here, reason: ${commit} is not in it`)
    const { kekFile, lineOf } = yield* Effect.provideService(
      RestoreSources.make,
      LevelLimit,
      Level.automatic
    )
    const restore = (directory: string) => succeed(...lineOf("snapshot restore", directory))
    const target = yield* temporaryDirectory
    const remains = yield* FileSteps.remainsOf(target, restore(target))
    // The first two moments precede all work, and the last one follows it.
    const unfinished = remains.slice(2, -1)
    expect(unfinished.filter((copy) => existsSync(join(copy, "state")))).not.toEqual([])
    const node = { nodeName: "n1", kekFile, launch: { program } }
    for (const directory of unfinished) {
      const line = NodeProcess.serveArguments({ ...node, directory })
      assertRefused(yield* NodeProcess.runReleased(program, ...line), /restore/)
      yield* restore(directory)
    }
    const directory = unfinished.at(-1)!
    yield* NodeProcess.serve({ ...node, directory })
    expect(yield* succeed("kv", "get", "key", "--endpoint", join(directory, "SOCKET"))).toBe(
      "kept\n"
    )
  })
)
