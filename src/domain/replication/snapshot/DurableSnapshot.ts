/**
 * Reads the log position and the membership of the newest snapshot, for the Raft core (SPEC §16). There is no
 * separate snapshot file: the state on disk serves as the snapshot. The stored keys and values are not read
 * until the snapshot is sent.
 *
 * The position and the membership must be from the same point in time, so both are read from the same reader
 * without yielding. Proof: `SnapshotCheck.test.ts`.
 */
import * as Result from "effect/Result"
import type { GroupId } from "../../Ids.ts"
import * as MembersRecord from "../../membership/members/MembersRecord.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import * as ReplicatedState from "../apply/ReplicatedState.ts"
import type { Snapshot } from "../raft/Snapshot.ts"

/**
 * Returns the snapshot's position and membership, or `undefined` if no entry has been applied yet. Throws
 * `RecordCorrupted`, as `LogReader` does.
 */
export function read(durable: StateReader, groupId: GroupId): Snapshot | undefined {
  const applied = Result.getOrThrow(ReplicatedState.appliedOf(durable, groupId))
  if (applied === undefined || applied.index === 0) return undefined
  const rows = durable.range("members", {})
  const { configuration } = Result.getOrThrow(MembersRecord.decodeTable(groupId, rows))
  return { index: applied.index, term: applied.term, membership: configuration }
}
