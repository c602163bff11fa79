/**
 * Scrubs what a directory still has from before its log moved to a database: the old log file, and the
 * private key, which a node without peers never uses (SPEC §25).
 *
 * Proof: `test/layers/node/SharedProcedures.test.ts`.
 */
import { rmSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { DataDirectory } from "../../../services/storage/DataDirectory.ts"
import type { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import * as NodeIdentityFile from "../../storage/NodeIdentityFile.ts"

type Store = RaftLogStore["Service"]

/** Returns the scrub methods of a store that covers both the log in the database and the old `file`. */
export const scrubOf = Effect.fnUntraced(function* (
  database: Store,
  file: Store
): Effect.fn.Return<Pick<Store, "writeAnew" | "writtenAnew">> {
  const { path } = Option.getOrThrow(yield* Effect.serviceOption(DataDirectory))
  const removeKey = Effect.try({
    try: () => rmSync(join(path, NodeIdentityFile.fileName), { force: true }),
    catch: (cause) => new LogWriteFailure({ operation: "remove the unused node key", cause })
  })
  const removeEntries = Effect.suspend(() =>
    file.compact({ through: file.reader.lastIndex(), cutover: database.snapshotPointer().cutover })
  )
  return {
    writeAnew: Effect.all([removeKey, removeEntries, file.writeAnew, database.writeAnew], {
      discard: true
    }),
    writtenAnew: () => {
      const [ofDatabase, ofFile] = [database.writtenAnew(), file.writtenAnew()]
      if (ofDatabase === undefined || ofFile === undefined) return undefined
      const hasNeverHeldEntry = ofFile > file.reader.lastIndex()
      return hasNeverHeldEntry ? ofDatabase : Position.smaller(ofDatabase, ofFile)
    }
  }
})
