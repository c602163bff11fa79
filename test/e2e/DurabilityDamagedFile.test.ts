/**
 * SPEC §17: a node refuses a damaged LMDB file with a one-sentence error, and does not crash with a signal.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import { copied } from "../support/CopiedDirectory.ts"
import * as Process from "../support/ProcessSealog.ts"

/** `test/layers/storage/LmdbHeader.test.ts` covers all the other kinds of damage. */
const damages = [
  { environment: "log", place: "log", damage: (file: Buffer) => file.subarray(0, 100) },
  { environment: "state", place: "state/0", damage: (file: Buffer) => file.fill(0) }
]

describe("sealog serve", () => {
  it.live(
    "refuses to start, and advises a restore, if a data file is too damaged for LMDB to open",
    () =>
      Effect.gen(function* () {
        const options = yield* Process.fresh
        const node = yield* Process.serve(options)
        yield* Process.stop(node, "SIGTERM")
        for (const { damage, environment, place } of damages) {
          const directory = `${options.directory}-${environment}`
          copied(options.directory, directory)
          const path = join(directory, place, "data.mdb")
          writeFileSync(path, damage(readFileSync(path)))
          const started = NodeProcess.serveArguments({ ...options, directory })
          Process.assertRefused(
            yield* Process.sealogProcess(...started),
            new RegExp(`cannot be used \\(open ${environment}\\): .*damaged .*restore`)
          )
        }
      })
  )
})
