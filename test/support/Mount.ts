/**
 * Mounts private file systems for a test, and unmounts them when the scope closes. If mounting fails, for
 * example for lack of permission, the result is the reason, so that the test can skip.
 */
import { spawnSync } from "node:child_process"
import { existsSync, mkdirSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"

export interface Mounted {
  readonly path: string
  /** Returns the error message of `mount`, or `undefined` on success. */
  readonly remount: (options: string) => Effect.Effect<string | undefined>
}

/** Runs a command and returns its error message, or `undefined` on success. */
const errorOf = (
  command: string,
  ...commandArguments: ReadonlyArray<string>
): string | undefined => {
  const { error, status, stderr } = spawnSync(command, commandArguments, { encoding: "utf8" })
  if (error !== undefined) return error.message
  return status === 0 ? undefined : stderr.trim()
}

const temporaryDirectory = TemporaryDirectory.make("mount")

const mount = (path: string, ...commandArguments: ReadonlyArray<string>) =>
  Effect.acquireRelease(
    Effect.sync((): Mounted | string => {
      if (!existsSync("/proc/self/mountinfo")) return "this system has no /proc that lists mounts"
      const mountError = errorOf("mount", ...commandArguments, path)
      if (mountError !== undefined) return mountError
      const remount = (options: string) =>
        Effect.sync(() => errorOf("mount", "-o", `remount,${options}`, path))
      return { path, remount }
    }),
    (result) =>
      Effect.sync(() => {
        if (typeof result === "string") return
        const unmountError = errorOf("umount", "--lazy", path)
        if (unmountError !== undefined) throw new Error(unmountError)
      })
  )

/** Mounts a tmpfs of the given size on an existing directory. */
export const tmpfsAt = (path: string, { sizeMebibytes }: { readonly sizeMebibytes: number }) =>
  mount(path, "-t", "tmpfs", "-o", `size=${sizeMebibytes}m,mode=700`, "tmpfs")

/** Mounts a tmpfs of the given size on a new temporary directory. */
export const tmpfs = (options: { readonly sizeMebibytes: number }) =>
  Effect.flatMap(temporaryDirectory, (path) => tmpfsAt(path, options))

/** Mounts a file system on which a sync does nothing but reports success. */
export const volatileOverlay = Effect.flatMap(temporaryDirectory, (directory) => {
  const at = (name: string) => {
    const path = join(directory, name)
    mkdirSync(path)
    return path
  }
  const options = `volatile,lowerdir=${at("lower")},upperdir=${at("upper")},workdir=${at("work")}`
  return mount(at("merged"), "-t", "overlay", "-o", options, "overlay")
})
