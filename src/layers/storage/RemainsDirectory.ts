/**
 * What lies in a data directory beside the files that the node uses (SPEC §8, §18).
 *
 * Names only: nothing is opened. What must never happen: a state that was replaced, or an environment that
 * was being made, and is not named. Proof: `test/layers/storage/Remains.test.ts`.
 */
import { type Dirent, existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Remain } from "../../domain/audit/MemberAudit.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { Remains } from "../../services/storage/Remains.ts"
import * as Ballast from "./Ballast.ts"
import * as NodeIdentityFile from "./NodeIdentityFile.ts"
import * as PeerKeysFile from "./PeerKeysFile.ts"

const remainsMax = 256

/** Of the lock, with what SQLite may have beside it. */
const lockNames = ["LOCK", "LOCK-journal"]
const ownNames = [
  ...lockNames,
  Ballast.fileName,
  NodeIdentityFile.fileName,
  PeerKeysFile.fileName,
  "log",
  "state"
]
const environmentNames = ["data.mdb", "lock.mdb"]
/** A disk of its own has it, for what a check of the disk has found: that may be anything. */
const recovered = "lost+found"

const kindOf = (folder: string, name: string): Remain["kind"] => {
  if (name.endsWith(".unfinished")) return "unfinished"
  return folder === "state" && /^\d+$/.test(name) ? "otherState" : "unknown"
}

/** What is in a folder of the directory and not among these names. */
const others = (
  directory: string,
  folder: string,
  known: ReadonlyArray<string>
): ReadonlyArray<Remain> => {
  // A socket or a pipe holds nothing.
  const holdsSomething = (entry: Dirent) =>
    !entry.isSocket() && !entry.isFIFO() && !isEmptyOrClosed(directory, folder, entry)
  const path = join(directory, folder)
  if (!existsSync(path)) return []
  return readdirSync(path, { withFileTypes: true })
    .filter((entry) => !known.includes(entry.name) && holdsSomething(entry))
    .map(({ name }) => ({ path: join(folder, name), kind: kindOf(folder, name) }))
}

/** Mostly the node may not look into it: what a disk has put aside is out of its reach (SPEC §18). */
const isEmptyOrClosed = (directory: string, folder: string, { name }: Dirent): boolean => {
  if (name !== recovered) return false
  try {
    return readdirSync(join(directory, folder, name)).length === 0
  } catch {
    return true
  }
}

export const layer: Layer.Layer<Remains, never, DataDirectory | RaftLogStore> = Layer.effect(
  Remains,
  Effect.gen(function* () {
    const { path } = yield* DataDirectory
    const { snapshotPointer } = yield* RaftLogStore
    return Remains.of({
      read: Effect.sync(() => {
        const generation = String(snapshotPointer().generation)
        return [
          ...others(path, "", ownNames),
          ...others(path, "log", environmentNames),
          ...others(path, "state", [generation]),
          ...others(path, join("state", generation), environmentNames)
        ].slice(0, remainsMax)
      })
    })
  })
)
