/** Creates a temporary directory that is removed when the scope closes. */
import { mkdtemp, realpath, rm } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"

/**
 * The name includes `purpose`, so that you can identify a directory that a killed process left behind. The
 * path is resolved, like the paths that a node reports: on macOS, the temporary folder is behind a link.
 */
export const make = (purpose: string) =>
  Effect.acquireRelease(
    Effect.promise(async () => mkdtemp(join(await realpath(tmpdir()), `sealog-${purpose}-`))),
    (path) => Effect.promise(() => rm(path, { recursive: true, force: true }))
  )
