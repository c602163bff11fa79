/**
 * Identifies this node and its current run, which is called an *opening* (SPEC §1, §3). An opening begins
 * when the node acquires its data directory, and ends when the node releases the directory.
 *
 * This service is built once the boot count is durable, and before the rest of the node.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LocalEpochExhausted } from "../../domain/encryption/Errors.ts"
import type {
  ClusterId,
  GroupId,
  Incarnation,
  KeyId,
  LocalEpoch,
  MemberId,
  NodeName,
  OpeningId
} from "../../domain/Ids.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"

export class Boot extends Context.Service<
  Boot,
  {
    readonly nodeName: NodeName
    readonly memberId: MemberId
    readonly incarnation: Incarnation
    readonly clusterId: ClusterId
    readonly groupId: GroupId
    readonly openingId: OpeningId
    /** The number of times that this data directory has been opened, including this time. */
    readonly bootCount: number
    /**
     * Returns this node's epoch for a raft DEK. The epoch is a counter that reveals a restored or cloned disk
     * (SPEC §6). After each start, the first call for a DEK increments that DEK's epoch and stores it
     * durably. Later calls for the same DEK return the same number.
     */
    readonly epochFor: (
      keyId: KeyId
    ) => Effect.Effect<LocalEpoch, LocalEpochExhausted | LogWriteFailure>
    /**
     * Returns this node's epoch for a raft DEK, or `undefined` if `epochFor` has not set that epoch since the
     * node started.
     */
    readonly currentEpoch: (keyId: KeyId) => LocalEpoch | undefined
    /**
     * Returns this node's newest epoch for a raft DEK, or 0 if there is none. Does not increment the epoch.
     * If `epochFor` has set the epoch since the node started, `takenBy` is the current `openingId`. Otherwise
     * `takenBy` is `undefined`.
     */
    readonly newestEpoch: (keyId: KeyId) => {
      readonly epoch: number
      readonly takenBy: OpeningId | undefined
    }
  }
>()("sealog/Opening") {}
