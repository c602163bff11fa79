/**
 * Tells a node's files from those of a program that shares its data directory (SPEC §8).
 *
 * A node changes and deletes only what this module lists. A name does not prove enough, because a program's
 * `state/2027` has the name of a generation. So a folder in `state` is judged by its contents.
 * Nothing here throws: a folder that cannot be listed fails later, when the node opens it.
 * Proof: `test/layers/storage/OwnFiles.test.ts`.
 */
import { existsSync, lstatSync, readdirSync, statSync } from "node:fs"
import { join } from "node:path"
import { orUndefined } from "./Attempt.ts"
import * as DataDisks from "./DataDisks.ts"

/** The files that a node keeps at the top of its data directory. */
export const fileNames = ["LOCK", "LOCK-journal", "BALLAST", "NODE-KEY", "PEER-KEYS"]

/** The folder in which a restore works. */
export const restoreName = "restore.unfinished"

const lmdbNames = ["data.mdb", "lock.mdb"]

export const namesIn = (path: string): ReadonlyArray<string> =>
  orUndefined(() => readdirSync(path)) ?? []

/** Whether an entry of an environment is a node's unfinished work: a new file, or a mark of `Underway`. */
export const isUnfinished = (name: string): boolean =>
  /^(new|successor|opening|scan|staging|node-[^.]+)\.unfinished$/.test(name)

/** Whether an entry of an environment belongs to a node. */
export const isOwn = (name: string): boolean => lmdbNames.includes(name) || isUnfinished(name)

/** Whether a disk or a tool may have put the entry into an empty folder. A killed start leaves `PROBE`. */
export const isIncidental = (name: string): boolean =>
  name === "lost+found" || name === "PROBE" || name.startsWith(".")

/** Lists the node's entries in the folder of an environment. */
export const inEnvironment = (path: string): ReadonlyArray<string> =>
  namesIn(path)
    .filter(isOwn)
    .map((name) => join(path, name))

/** Whether a folder has a file of a node, or is empty, as it is after a crash during its removal. */
export function isEnvironment(path: string): boolean {
  const names = orUndefined(() => readdirSync(path))
  if (names === undefined) return orUndefined(() => statSync(path).isDirectory()) === true
  return names.length === 0 || names.some(isOwn)
}

/** Whether there is something at the path of an environment that would outlast its removal. */
export const hasForeign = (path: string): boolean =>
  orUndefined(() => lstatSync(path)) !== undefined &&
  !(isEnvironment(path) && namesIn(path).every(isOwn))

/** Whether an entry of `state` is a complete, unfinished or damaged copy of the node's state. */
export const isState = (directory: string, name: string): boolean =>
  /^(\d+(\.unfinished)?|damaged)$/.test(name) && isEnvironment(join(directory, "state", name))

/** Lists the folders of the log and of every copy of the state. */
export const environmentsIn = (directory: string): ReadonlyArray<string> => [
  join(directory, "log"),
  ...namesIn(join(directory, "state"))
    .filter((name) => isState(directory, name))
    .map((name) => join(directory, "state", name))
]

/** Lists the paths that a node keeps owner-only. They need not exist. */
export function pathsIn(directory: string): ReadonlyArray<string> {
  const files = fileNames.map((name) => join(directory, name))
  if (obstacleIn(directory) !== undefined) return files
  const environments = environmentsIn(directory).flatMap((path) => [path, ...inEnvironment(path)])
  return [...files, join(directory, "state"), ...environments]
}

/** The files that a start would lock or replace, and the most bytes that a node leaves in each. */
const bytesMax = { LOCK: 0, PROBE: 8, SOCKET: 0 }

/** Returns the entry that keeps a new store out of a directory. A node's directory has none. */
export function obstacleIn(directory: string): string | undefined {
  // In this order, the files of a node that is just starting never count as an obstacle.
  const name = takenNameIn(directory)
  const signs = [
    ...["NODE-KEY", restoreName].map((sign) => join(directory, sign)),
    ...environmentsIn(directory).flatMap((path) => lmdbNames.map((sign) => join(path, sign)))
  ]
  return signs.some(existsSync) ? undefined : name
}

function takenNameIn(directory: string): string | undefined {
  const isTaken = (name: string): boolean => {
    const path = join(directory, name)
    if (!existsSync(path)) return false
    if (!statSync(path).isDirectory()) return true
    const names = readdirSync(path)
    // A node or a restore creates `LOCK` first. Without it, an empty `log` is a program's, or a mount point.
    if (name === "log" && !existsSync(join(directory, "LOCK")) && !DataDisks.isApart(path))
      return true
    return !names.every((inner) => isOwn(inner) || isIncidental(inner))
  }
  const isFilled = ([name, max]: [string, number]) =>
    (orUndefined(() => statSync(join(directory, name)).size) ?? 0) > max
  return (
    ["log", "log.unfinished", "state"].find((name) => orUndefined(() => isTaken(name))) ??
    Object.entries(bytesMax).find(isFilled)?.[0]
  )
}
