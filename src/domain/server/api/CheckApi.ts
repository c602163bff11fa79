/**
 * The RPC contract for finding damage (SPEC §26).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Check.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import * as Ids from "../../Ids.ts"
import { NodeStopped, NotLeader, TooManyProposals } from "../../replication/engine/Errors.ts"
import { verdicts } from "../../replication/integrity/Comparison.ts"
import { Finding } from "../../replication/integrity/Finding.ts"
import * as Mark from "../../replication/integrity/Mark.ts"
import * as PageDigests from "../../replication/integrity/PageDigests.ts"

export const Scanned = Schema.Struct({
  /** The number of rows that the member has scanned. */
  rowCount: Schema.Int,
  /** The number of findings. `findings` lists at most 256 of them. */
  findingCount: Schema.Int,
  /** The damaged and the differing rows. */
  findings: Schema.Array(Finding),
  /** Whether the member's state file has a checksum in each row. */
  hasChecksums: Schema.Boolean
})
export type Scanned = typeof Scanned.Type

/** What a check found on one member. */
export const CheckedMember = Schema.Struct({
  /** The member's number. */
  id: Ids.MemberId,
  /** The member's name. */
  nodeName: Ids.NodeName,
  /** `differs` means that no majority says whether this member or another one is wrong. */
  result: Schema.Literals(["clean", "damaged", "differs", "notChecked"]),
  /** Why the member was not checked to the end. */
  reason: Schema.optionalKey(Schema.String),
  ...Scanned.fields
})
export type CheckedMember = typeof CheckedMember.Type

/** The result of `sealog check`. */
export const ClusterCheck = Schema.Struct({
  /** True only if the list of members is confirmed, and every member was checked without a finding. */
  isClean: Schema.Boolean,
  /** True if a leader confirmed that the list of members is complete. */
  isConfirmed: Schema.Boolean,
  /** The number of rows that were compared between members. */
  comparedCount: Schema.Int,
  /** The number of rows that were not compared, because clients wrote them at that moment. */
  writtenCount: Schema.Int,
  /** The result for each member. */
  members: Schema.Array(CheckedMember)
})
export type ClusterCheck = typeof ClusterCheck.Type

export const Health = Schema.Struct({
  mark: Schema.optional(Schema.Literals(Mark.reasons)),
  isReady: Schema.Boolean,
  canRebuild: Schema.Boolean
})
export type Health = typeof Health.Type

const error = Schema.Union([NodeStopped, NotLeader, TooManyProposals])

export class CheckApi extends RpcGroup.make(
  /** Scans and compares all members. This can take minutes. */
  Rpc.make("ClusterCheck", { success: ClusterCheck, error }),
  Rpc.make("CheckHealth", { success: Health, error }),
  Rpc.make("CheckScan", { success: Scanned, error }),
  /** The answer is `undefined` if the member cannot list the rows. */
  Rpc.make("CheckPage", {
    payload: PageDigests.Request,
    success: Schema.UndefinedOr(PageDigests.Answer),
    error
  }),
  /** Ends a comparison. A member ignores a verdict on a state that it no longer has. */
  Rpc.make("CheckVerdict", {
    payload: {
      id: PageDigests.Request.fields.id,
      verdict: Schema.optional(Schema.Literals(verdicts))
    },
    error
  })
) {}
