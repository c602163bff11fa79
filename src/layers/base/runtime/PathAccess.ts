/**
 * Finds out whether a permission hides or protects a path. `existsSync`, SQLite and LMDB do not say so.
 *
 * These functions never open the path, which would drop this process's locks on it. Use them only to explain
 * a failure, because they judge by the real user id. Proof: `test/layers/storage/Permissions.test.ts`.
 */
import { accessSync, constants, existsSync } from "node:fs"
import * as ErrorCode from "../../../domain/ErrorCode.ts"

function denialOf(path: string, mode: number): Error | undefined {
  try {
    accessSync(path, mode)
    return undefined
  } catch (cause) {
    return ErrorCode.isDenial(cause) ? (cause as Error) : undefined
  }
}

/** True if this process may not enter a directory on the way to the path. */
export const isHidden = (path: string): boolean => denialOf(path, constants.F_OK) !== undefined

/** Like `existsSync`, but does not take a hidden path for an absent one. */
export const mayExist = (path: string): boolean => existsSync(path) || isHidden(path)

/** Returns the system's error for the first of the paths that this process may not both read and write. */
export const denialAmong = (...paths: ReadonlyArray<string>): Error | undefined =>
  paths.map((path) => denialOf(path, constants.R_OK | constants.W_OK)).find(Boolean)
