/**
 * The identity of this node and of the current *opening* (SPEC §1, §3). An opening lasts from when a node
 * acquires its data directory until the node releases the directory.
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
import type { LogWriteFailure } from "../../domain/log/Errors.ts"

export class Opening extends Context.Service<
  Opening,
  {
    readonly nodeName: NodeName
    readonly memberId: MemberId
    readonly incarnation: Incarnation
    readonly clusterId: ClusterId
    readonly groupId: GroupId
    readonly openingId: OpeningId
    /** How often this directory has been opened, including this time. */
    readonly bootCount: number
    /**
     * Returns this node's epoch for a raft DEK. The epoch is incremented once each time the data directory is
     * opened, and is durable before it is returned (SPEC §6). Repeated calls for the same key return the same
     * number.
     */
    readonly epochFor: (
      keyId: KeyId
    ) => Effect.Effect<LocalEpoch, LocalEpochExhausted | LogWriteFailure>
    /** Returns the key's epoch, if `epochFor` has returned it since the data directory was last opened. */
    readonly currentEpoch: (keyId: KeyId) => LocalEpoch | undefined
    /**
     * Returns the key's newest epoch, or 0 if there is none. `takenBy` is set if the epoch was created since
     * the data directory was last opened.
     */
    readonly newestEpoch: (keyId: KeyId) => {
      readonly epoch: number
      readonly takenBy: OpeningId | undefined
    }
  }
>()("sealog/Opening") {}
