/**
 * Atomically replaces small, owner-only files in a data directory.
 *
 * A partial file never appears under the final name, and a completed write survives a power loss.
 * Proof: `test/layers/storage/NodeIdentityFile.test.ts`,
 * `test/layers/storage/PeerKeysFile.test.ts`, `test/e2e/DurableFiles.test.ts`.
 */
import { fsyncSync, renameSync, writeFileSync } from "node:fs"
import { dirname } from "node:path"
import * as LmdbFile from "./LmdbFile.ts"

/** Writes and syncs a temporary file, then renames it. Returns when the rename is durable too. */
export function replace(path: string, content: Uint8Array): void {
  const unfinished = `${path}.unfinished`
  LmdbFile.withFile(unfinished, "w", (file) => {
    writeFileSync(file, content)
    fsyncSync(file)
  })
  renameSync(unfinished, path)
  LmdbFile.syncDirectory(dirname(path))
}
