/** A small backup as an earlier release saves it, without verifying a row. The file itself is plaintext. */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as ReplicatedState from "../../src/domain/replication/apply/ReplicatedState.ts"
import { SnapshotChunks } from "../../src/domain/replication/snapshot/SnapshotChunks.ts"
import { SnapshotFileWriter } from "../../src/domain/replication/snapshot/SnapshotFile.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as SnapshotSource from "../../src/layers/replication/engine/SnapshotSource.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"

export const uncheckedBackup = Effect.gen(function* () {
  const {
    level,
    of: flushed,
    revision,
    sidecar: { clusterId }
  } = (yield* SnapshotSource.open(groupId, { isForFile: true }))!
  const { reader } = yield* StateStore
  // The rows come from the live state, where a background entry may have followed the last flush.
  const { applied } = Result.getOrThrow(ReplicatedState.load(reader, groupId))!
  const of = { ...flushed, ceiling: applied.index }
  const chunks = new SnapshotChunks(reader, of)
  const place = { level, clusterId, savedAtMillis: 0, index: of.ceiling, revision }
  const writer = new SnapshotFileWriter(
    { ...place, slot: undefined, origin: { proofs: [] } },
    undefined
  )
  return Buffer.concat([
    writer.begin,
    writer.frame(chunks.next()!, false),
    writer.frame(chunks.next()!, true)
  ])
}).pipe(Effect.scoped)
