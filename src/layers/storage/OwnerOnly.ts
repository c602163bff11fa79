/**
 * Restricts the contents of a data directory to its owner: 0700 and 0600, whatever the umask (SPEC §8).
 *
 * LMDB and SQLite create world-readable files, and copies and older releases may leave such files too. The
 * data directory itself keeps its mode. A mode never makes a start fail, but a file that other users can
 * still read is always reported.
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

/** A directory that the file system keeps in its root for its own use. */
const lostAndFound = "lost+found"

/** Throws file system errors, including when the directory already exists. */
export function makeDirectory(path: string): void {
  mkdirSync(path, { mode: directoryMode })
  chmodSync(path, directoryMode)
}

/** Creates an empty file unless it exists. A library that opens the file later keeps its mode. */
export function makeFile(path: string): void {
  if (existsSync(path)) return
  closeSync(openSync(path, "wx", fileMode))
  chmodSync(path, fileMode)
}

/** Fixes the modes under these names, recursively. Returns the files that others can still read. */
export const mend = (directory: string, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names
    .map((name) => join(directory, name))
    .filter(existsSync)
    .flatMap(fixModes)

function fixModes(path: string): ReadonlyArray<string> {
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory()
  if (isDirectory === undefined) return []
  const mode = isDirectory ? directoryMode : fileMode
  // `chmod` fails on a path of another owner, such as a volume's root. Only the files inside it matter.
  if (modeOf(path) !== mode) Result.try(() => chmodSync(path, mode))
  if (!isDirectory) return isReadByOthers(path) ? [path] : []
  // A directory that cannot be listed is skipped here. Opening it later reports the error.
  const names = Result.getOrElse(
    Result.try(() => readdirSync(path)),
    () => []
  )
  return names.filter((name) => name !== lostAndFound).flatMap((name) => fixModes(join(path, name)))
}

const modeOf = (path: string): number => statSync(path).mode & 0o777

/** Returns whether the file's mode lets others read it, and every parent directory lets them through. */
function isReadByOthers(file: string): boolean {
  if ((modeOf(file) & readByOthers) === 0) return false
  for (let path = dirname(file); path !== dirname(path); path = dirname(path)) {
    if ((modeOf(path) & traversedByOthers) === 0) return false
  }
  return true
}
