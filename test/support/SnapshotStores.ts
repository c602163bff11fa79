/** Opens the LMDB stores in a test's directory. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { LogIndex } from "../../src/domain/Ids.ts"
import * as DataDirectoryLock from "../../src/layers/storage/DataDirectoryLock.ts"
import * as LogEnvironmentLmdb from "../../src/layers/storage/LogEnvironmentLmdb.ts"
import * as StateStoreLmdb from "../../src/layers/storage/StateStoreLmdb.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { groupId } from "./SnapshotStates.ts"

export const storesIn = (directory: string, { mayBeDamaged = false } = {}) => {
  const options = { groupId, mapSizeBytes: 4 * 1024 ** 3 }
  return StateStoreLmdb.layer({ ...options, mayBeDamaged }).pipe(
    Layer.provideMerge(LogEnvironmentLmdb.layer(options)),
    Layer.provide(DataDirectoryLock.layer({ directory }))
  )
}

/** The step that a scrub, a snapshot and a rebuild share. */
export const replaceState = Effect.gen(function* () {
  const [log, store] = [yield* RaftLogStore, yield* StateStore]
  const staging = yield* store.stage
  staging.begunAt(0 as LogIndex)
  yield* staging.complete
  yield* store.install(staging, log.replaceState(staging.generation))
}).pipe(Effect.scoped)
