/** Creates a temporary directory that is removed when the scope closes. */
import { mkdtemp, rm } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"

/** The name includes `purpose`, so that you can identify a directory that a killed process left behind. */
export const make = (purpose: string) =>
  Effect.acquireRelease(
    Effect.promise(() => mkdtemp(join(tmpdir(), `sealog-${purpose}-`))),
    (path) => Effect.promise(() => rm(path, { recursive: true, force: true }))
  )
