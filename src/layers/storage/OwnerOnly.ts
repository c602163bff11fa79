/**
 * Makes the contents of a data directory owner-only, whatever the umask: mode 0700 for directories and 0600
 * for files (SPEC §8).
 *
 * LMDB and SQLite create world-readable files. Such files can also result from copying the directory, or from
 * running an older release.
 *
 * This module does not change the mode of the data directory itself. A wrong mode never stops the node from
 * starting, but the node reports every file that other users can still read.
 * Proof: `test/layers/storage/OwnerOnly.test.ts`.
 */
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  statSync
} from "node:fs"
import { dirname, join } from "node:path"
import * as Result from "effect/Result"

const directoryMode = 0o700
const fileMode = 0o600
const readByOthers = 0o044
const traversedByOthers = 0o011

/** The directory that a file system keeps at its root for recovered files. */
const lostAndFound = "lost+found"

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

/**
 * Recursively fixes the modes of the named files and directories. Returns the files that other users can
 * still read.
 */
export const mend = (directory: string, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names
    .map((name) => join(directory, name))
    .filter(existsSync)
    .flatMap(fixModes)

function fixModes(path: string): ReadonlyArray<string> {
  // Skip a path that is gone or hidden. The error is reported later, when the node opens the path.
  const isDirectory = Result.getOrUndefined(Result.try(() => statSync(path).isDirectory()))
  if (isDirectory === undefined) return []
  const mode = isDirectory ? directoryMode : fileMode
  // `chmod` fails if another user owns the path, such as the root directory of a volume. Ignoring the failure
  // is safe: any file that other users can still read is returned to the caller.
  if (modeOf(path) !== mode) Result.try(() => chmodSync(path, mode))
  if (!isDirectory) return isReadByOthers(path) ? [path] : []
  // Skip a directory that cannot be listed, for the same reason.
  const names = Result.getOrElse(
    Result.try(() => readdirSync(path)),
    () => []
  )
  return names.filter((name) => name !== lostAndFound).flatMap((name) => fixModes(join(path, name)))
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
