/**
 * The RPC contract for scrubbing the files of members (SPEC §18).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Compact.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import {
  ScrubHeldUp,
  ScrubNotDone,
  ScrubSpaceLow,
  ScrubTooEarly
} from "../../encryption/scrub/Errors.ts"
import { plaintextKinds } from "../../encryption/scrub/ScrubPlan.ts"
import * as Ids from "../../Ids.ts"
import { LeaderLost, NodeStopped, NotLeader } from "../../replication/engine/Errors.ts"

const again = Schema.Boolean
/** Replaces the files in any phase, and drops the log through this index. */
const through = Schema.optionalKey(Ids.LogIndex)
/** True if a scrub of this member will also encrypt the names of its stored keys. */
const sealsNames = Schema.optionalKey(Schema.Boolean)

const Room = Schema.Struct({
  /** An upper bound on the disk space that the scrub needs. */
  neededBytes: Schema.Int,
  /** The free disk space, minus the space that the node must keep free. */
  freeBytes: Schema.Int,
  /** The member's quota, if it has one, and the bounds of the encrypted data's size. */
  quota: Schema.optionalKey(
    Schema.Struct({
      bytesMax: Schema.Int,
      dataBytesMin: Schema.Int,
      /** This bound also covers the time between the rewrite and the scrub. */
      dataBytesMax: Schema.Int,
      /** The likely size after the scrub. */
      dataBytesLikely: Schema.Int,
      /** The worst case at any moment of the job. */
      dataBytesPeak: Schema.Int
    })
  )
})

export class ScrubApi extends RpcGroup.make(
  /** Reports whether the responding node needs a scrub, and whether it has enough disk space for one. */
  Rpc.make("ScrubReadiness", {
    success: Schema.Struct({
      isClean: Schema.Boolean,
      sealsNames,
      neededBytes: Schema.Int,
      freeBytes: Schema.Int,
      savedAtMillis: Schema.optionalKey(Schema.Finite),
      /** True while the node scrubs its files, or is about to. */
      isScrubbing: Schema.optionalKey(Schema.Boolean),
      /** When the files were last replaced, or 0. */
      writtenAnew: Schema.Struct({ log: Ids.LogIndex, state: Ids.LogIndex })
    }),
    error: Schema.Union([NodeStopped, NotLeader])
  }),
  /**
   * Measures the room that the member `memberId` needs for the rest of the encryption. Any member forwards
   * the request.
   */
  Rpc.make("EncryptionRoom", {
    payload: { memberId: Ids.MemberId },
    success: Schema.Struct({
      /** Absent if the member is clean, or cannot be measured. */
      room: Schema.optionalKey(Room),
      /** The quota of a clean member, if it has one. */
      quotaBytes: Schema.optionalKey(Schema.Int),
      /** Why the member cannot be measured. */
      reason: Schema.optionalKey(Schema.Literals(["damaged", "scrubbing"]))
    }),
    error: Schema.Union([NodeStopped, NotLeader, ScrubHeldUp])
  }),
  /** Lists all members, in the order in which to scrub them. */
  Rpc.make("ScrubPlan", {
    payload: { again, through },
    success: Schema.Struct({
      cutoverIndex: Ids.LogIndex,
      /** When the latest snapshot file was saved, as far as any member knows. */
      savedAtMillis: Schema.optionalKey(Schema.Finite),
      members: Schema.Array(
        Schema.Struct({
          id: Ids.MemberId,
          nodeName: Ids.NodeName,
          isClean: Schema.Boolean,
          sealsNames,
          neededBytes: Schema.Int
        })
      )
    }),
    error: Schema.Union([
      LeaderLost,
      NodeStopped,
      NotLeader,
      ScrubHeldUp,
      ScrubSpaceLow,
      ScrubTooEarly
    ])
  }),
  /**
   * Scrubs one member. You can send the request to any member, which forwards it to the member `memberId`. A
   * retry after a success does nothing.
   */
  Rpc.make("ScrubMember", {
    payload: { memberId: Ids.MemberId, again, through },
    success: Schema.Struct({
      wasClean: Schema.Boolean,
      /** The index of the first entry that was written to the member's current log file. */
      logIndex: Ids.LogIndex,
      /** The member's applied index when its current state file was created. */
      stateIndex: Ids.LogIndex,
      /** The plaintext that can still be in the member's files. */
      stays: Schema.Array(Schema.Literals(plaintextKinds)),
      /** True if the member deleted the state file that a repair had set aside. */
      removedDamaged: Schema.optionalKey(Schema.Boolean)
    }),
    error: Schema.Union([
      NodeStopped,
      NotLeader,
      ScrubHeldUp,
      ScrubNotDone,
      ScrubSpaceLow,
      ScrubTooEarly
    ])
  })
) {}
