/**
 * Lists the unused files in a node's data directory (SPEC §8, §18).
 *
 * Only names are read; no file is opened. The list includes old copies of the state, and LMDB directories
 * whose creation was interrupted. Proof: `test/layers/storage/LeftoverFiles.test.ts`.
 */
import { type Dirent, existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Remain } from "../../domain/audit/MemberAudit.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import { LeftoverFiles } from "../../services/storage/LeftoverFiles.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import * as Ballast from "./Ballast.ts"
import * as NodeIdentityFile from "./NodeIdentityFile.ts"
import * as PeerKeysFile from "./PeerKeysFile.ts"
import * as Underway from "./Underway.ts"

const remainsMax = 256

/** The lock file, and the journal that an earlier release may have left next to it. */
const lockNames = ["LOCK", "LOCK-journal"]
const ownNames = [
  ...lockNames,
  Ballast.fileName,
  NodeIdentityFile.fileName,
  PeerKeysFile.fileName,
  "log",
  "state"
]
const environmentNames = ["data.mdb", "lock.mdb", ...Underway.keptNames]
/**
 * The directory in which fsck puts recovered files. It exists if the data directory is on its own disk.
 * Recovered files may hold old data, so they count as leftovers.
 */
const lostAndFound = "lost+found"

const kindOf = (folder: string, name: string): Remain["kind"] => {
  if (name.endsWith(".unfinished")) return "unfinished"
  return folder === "state" && /^(\d+|damaged)$/.test(name) ? "otherState" : "unknown"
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
  return readdirSync(path, { withFileTypes: true })
    .filter((entry) => !expectedNames.includes(entry.name) && holdsSomething(entry))
    .map(({ name }) => ({ path: join(folder, name), kind: kindOf(folder, name) }))
}

/**
 * Returns true for a `lost+found` that is empty or unreadable. An unreadable `lost+found` is normal, because
 * the node usually lacks permission to read that directory (SPEC §18).
 */
const isEmptyOrUnreadable = (directory: string, folder: string, { name }: Dirent): boolean => {
  if (name !== lostAndFound) return false
  try {
    return readdirSync(join(directory, folder, name)).length === 0
  } catch {
    return true
  }
}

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
