/**
 * Lists the unused files in a node's data directory (SPEC §8, §18).
 *
 * Only names are read; no file is opened. The list includes old copies of the state, and LMDB directories
 * whose creation was interrupted. Proof: `test/layers/storage/LeftoverFiles.test.ts`.
 */

import { type Dirent, existsSync, lstatSync, readdirSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Remain } from "../../domain/encryption/audit/MemberAudit.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import { LeftoverFiles } from "../../services/storage/LeftoverFiles.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import * as DurableFile from "./DurableFile.ts"
import * as OwnFiles from "./OwnFiles.ts"
import * as Underway from "./Underway.ts"

const remainsMax = 256

const ownNames = [...OwnFiles.fileNames, "log", "state"]
const environmentNames = ["data.mdb", "lock.mdb", ...Underway.keptNames]
/**
 * The directory in which fsck puts recovered files. It exists if the data directory is on its own disk.
 * Recovered files may hold old data, so they count as leftovers.
 */
const lostAndFound = "lost+found"

const kindOf = (directory: string, folder: string, name: string): Remain["kind"] => {
  const isUnfinished = name.endsWith(".unfinished")
  if (folder === "") return isUnfinished ? "unfinished" : "unknown"
  if (folder !== "state") return OwnFiles.isUnfinished(name) ? "unfinished" : "unknown"
  if (!OwnFiles.isState(directory, name)) return "unknown"
  return isUnfinished ? "unfinished" : "otherState"
}

/** Lists the entries of a folder in the data directory, except for the expected names. */
const listRemains = (
  directory: string,
  folder: string,
  expectedNames: ReadonlyArray<string>
): ReadonlyArray<Remain> => {
  // Ignore sockets and pipes, because they store no data.
  const holdsSomething = (entry: Dirent) =>
    !entry.isSocket() && !entry.isFIFO() && !isEmptyOrUnreadable(directory, folder, entry)
  const path = join(directory, folder)
  if (!existsSync(path)) return []
  return (
    readdirSync(path, { withFileTypes: true })
      .filter((entry) => !expectedNames.includes(entry.name) && holdsSomething(entry))
      .filter(({ name }) => !DurableFile.isBeingWritten(join(path, name)))
      .map(({ name }) => ({ path: join(folder, name), kind: kindOf(directory, folder, name) }))
      // A state that was removed just now would look like a foreign file.
      .filter(
        ({ path }) => lstatSync(join(directory, path), { throwIfNoEntry: false }) !== undefined
      )
  )
}

/**
 * Returns true for a `lost+found` that is empty or unreadable. An unreadable `lost+found` is normal, because
 * the node usually lacks permission to read that directory (SPEC §18).
 */
const isEmptyOrUnreadable = (directory: string, folder: string, { name }: Dirent): boolean =>
  name === lostAndFound && OwnFiles.namesIn(join(directory, folder, name)).length === 0

export const layer: Layer.Layer<LeftoverFiles, never, DataDirectory | RaftLogStore> = Layer.effect(
  LeftoverFiles,
  Effect.gen(function* () {
    const { path } = yield* DataDirectory
    const { snapshotPointer } = yield* RaftLogStore
    return LeftoverFiles.of({
      read: Effect.sync(() => {
        const generation = String(snapshotPointer().generation)
        return [
          ...listRemains(path, "", ownNames),
          ...listRemains(path, "log", environmentNames),
          ...listRemains(path, "state", [generation]),
          ...listRemains(path, join("state", generation), environmentNames)
        ].slice(0, remainsMax)
      })
    })
  })
)
