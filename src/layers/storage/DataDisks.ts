/**
 * Finds the disks that a data directory is on. `log` and `state` may be separate mount points.
 *
 * Proof: `test/layers/storage/FreeSpace.test.ts`, `test/layers/storage/FileSystemGuard.test.ts`,
 * `test/e2e/OwnDisk.test.ts`.
 */
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs"
import { dirname, join } from "node:path"
import * as FileSystem from "../../domain/storage/FileSystem.ts"
import { orUndefined } from "./Attempt.ts"

/**
 * Returns one resolved directory path per disk. A subdirectory that does not exist yet is skipped, because it
 * will be created on the data directory's disk. This function throws if a file system call fails.
 */
export const pathsOf = (directory: string): ReadonlyArray<string> => {
  const subdirectories = ["log", "state"].map((name) => join(directory, name)).filter(existsSync)
  const byDevice = new Map<number, string>()
  for (const path of [directory, ...subdirectories]) {
    const { dev } = statSync(path)
    if (!byDevice.has(dev)) byDevice.set(dev, realpathSync(path))
  }
  return [...byDevice.values()]
}

/** Returns the mount that holds a resolved path, or `undefined` if the system does not list its mounts. */
export const mountOf = (path: string): FileSystem.Mount | undefined =>
  orUndefined(() => FileSystem.mountOf(readFileSync("/proc/self/mountinfo", "utf8"), path))

/** Returns whether the directory is a mount point, or is on a different device than its parent. */
export function isApart(path: string): boolean {
  if (statSync(path).dev !== statSync(dirname(path)).dev) return true
  const real = realpathSync(path)
  return mountOf(real)?.mountPoint === real
}
