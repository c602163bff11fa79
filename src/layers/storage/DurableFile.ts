/**
 * Atomically replaces small, owner-only files in a data directory.
 *
 * A partial file never appears under the final name, and a completed write survives a power loss.
 * Proof: `test/layers/storage/NodeIdentityFile.test.ts`,
 * `test/layers/storage/PeerKeysFile.test.ts`, `test/e2e/DurableFiles.test.ts`.
 */
import { renameSync } from "node:fs"
import { dirname, resolve } from "node:path"
import { invariant } from "../../domain/Invariant.ts"
import * as LmdbFile from "./LmdbFile.ts"

const temporaryPaths = new Set<string>()

/** Whether `path` is the temporary file of a running replacement, and so not a leftover of a crash. */
export const isBeingWritten = (path: string): boolean => temporaryPaths.has(resolve(path))

/**
 * Writes and syncs a temporary file, then renames it. Resolves when the rename is durable too. Calls for one
 * path must not overlap.
 */
export async function replace(path: string, content: Uint8Array): Promise<void> {
  const unfinished = resolve(`${path}.unfinished`)
  invariant(!temporaryPaths.has(unfinished), "a file has one writer at a time")
  temporaryPaths.add(unfinished)
  try {
    await LmdbFile.writeAndSync(unfinished, content)
    renameSync(unfinished, path)
    await LmdbFile.sync(dirname(path))
  } finally {
    temporaryPaths.delete(unfinished)
  }
}
