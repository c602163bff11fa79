/**
 * Checks that the state built from a snapshot matches what the snapshot declared (SPEC §16).
 *
 * The chunks have already passed their checksums. This check compares the state's applied index, term,
 * cutover index and cluster id with the expected values. Without this check, the node could install a state
 * that it would reject at its next start.
 * Proof: `SnapshotCheck.test.ts`.
 */
import * as Result from "effect/Result"
import type { ClusterId, GroupId } from "../../Ids.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import * as ReplicatedState from "../apply/ReplicatedState.ts"
import { SnapshotInconsistent } from "./Errors.ts"
import type { SnapshotOf } from "./SnapshotStream.ts"

/** The values that the state must match. */
export interface Expected {
  readonly groupId: GroupId
  readonly clusterId: ClusterId
  /** The values declared in the snapshot's header and first chunk. */
  readonly of: SnapshotOf
}

/** Loads the replicated state from `reader`, and checks that it has the expected cluster and position. */
export function check(
  reader: StateReader,
  { clusterId, groupId, of }: Expected
): Result.Result<
  ReplicatedState.ReplicatedState,
  SnapshotInconsistent | ReplicatedState.LoadFailure
> {
  const refuse = (reason: SnapshotInconsistent["reason"]) =>
    Result.fail(new SnapshotInconsistent({ ceiling: of.ceiling, reason }))
  const loaded = ReplicatedState.load(reader, groupId)
  if (Result.isFailure(loaded)) return Result.fail(loaded.failure)
  const state = loaded.success
  if (state === undefined) return refuse("empty")
  const { applied, sidecar } = state
  if (applied.index !== of.ceiling) return refuse("appliedIndex")
  if (applied.term !== of.term) return refuse("term")
  if (sidecar.raftEnvelopeCutoverIndex !== of.cutover) return refuse("cutover")
  if (sidecar.clusterId !== clusterId) return refuse("cluster")
  return Result.succeed(state)
}
