/**
 * Makes the files of a node owner-only, whatever the umask: mode 0700 for directories and 0600 for files
 * (SPEC §8).
 *
 * LMDB and SQLite create world-readable files. Such files can also result from copying the directory, or from
 * running an older release.
 *
 * This module does not change the mode of the data directory itself. A wrong mode never stops the node from
 * starting, but the node reports every file that other users can still read.
 * Proof: `test/layers/storage/OwnerOnly.test.ts`.
 */
import { chmodSync, closeSync, existsSync, mkdirSync, openSync, statSync } from "node:fs"
import { dirname } from "node:path"
import * as Result from "effect/Result"

const directoryMode = 0o700
const fileMode = 0o600
const readByOthers = 0o044
const traversedByOthers = 0o011

/** Creates an owner-only directory. Throws if the directory exists, or on any file system error. */
export function makeDirectory(path: string): void {
  mkdirSync(path, { mode: directoryMode })
  chmodSync(path, directoryMode)
}

/** If the file is missing, creates it empty and owner-only. LMDB would create it world-readable. */
export function makeFile(path: string): void {
  if (existsSync(path)) return
  closeSync(openSync(path, "wx", fileMode))
  chmodSync(path, fileMode)
}

/** Fixes the mode of each path, and of nothing below it. Returns the files that others can still read. */
export const mend = (paths: ReadonlyArray<string>): ReadonlyArray<string> => paths.flatMap(fixMode)

function fixMode(path: string): ReadonlyArray<string> {
  // Skip a path that is gone or hidden. The error is reported later, when the node opens the path.
  const isDirectory = Result.getOrUndefined(Result.try(() => statSync(path).isDirectory()))
  if (isDirectory === undefined) return []
  const mode = isDirectory ? directoryMode : fileMode
  // `chmod` fails if another user owns the path, such as the root directory of a volume. Ignoring the failure
  // is safe: any file that other users can still read is returned to the caller.
  if (modeOf(path) !== mode) Result.try(() => chmodSync(path, mode))
  return !isDirectory && isReadByOthers(path) ? [path] : []
}

const modeOf = (path: string): number => statSync(path).mode & 0o777

/** Returns whether other users can read the file and traverse all of its parent directories. */
function isReadByOthers(file: string): boolean {
  if ((modeOf(file) & readByOthers) === 0) return false
  for (let path = dirname(file); path !== dirname(path); path = dirname(path)) {
    if ((modeOf(path) & traversedByOthers) === 0) return false
  }
  return true
}
