/**
 * The RPC contract for audits (SPEC §18). An audit finds plaintext data.
 *
 * An audit reads all data of a node, which can take long, so callers set no time-out on these requests.
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Audit.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { MemberAudit } from "../../encryption/audit/MemberAudit.ts"
import { CapabilityCheckFailed } from "../../encryption/capability/Errors.ts"
import { DekNeeded, DekUnknown } from "../../encryption/Errors.ts"
import * as Ids from "../../Ids.ts"
import { NodeStopped, NotLeader, TooManyProposals } from "../../replication/engine/Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

/** One member's audit result, or the reason why the member did not answer. */
export const AuditedMember = Schema.Struct({
  id: Ids.MemberId,
  nodeName: Ids.NodeName,
  role: Schema.Literals(["voter", "learner"]),
  audit: Schema.optionalKey(MemberAudit),
  unanswered: Schema.optionalKey(
    Schema.Struct({
      reason: Schema.Literals([
        "ConnectionLost",
        "EndpointUnknown",
        "EndpointUnreachable",
        "NodeStopped",
        "OtherNode",
        "RequestDied",
        "TooManyProposals"
      ]),
      message: Schema.String
    })
  )
})
export type AuditedMember = typeof AuditedMember.Type

/** What the members of a cluster found in their data directories. */
export const ClusterAudit = Schema.Struct({
  /** The cluster that was audited. */
  clusterId: Ids.ClusterId,
  /** True if a leader confirmed that the list of members is complete. */
  isConfirmed: Schema.Boolean,
  /** The audit of each member, or the reason why it is missing. */
  members: Schema.Array(AuditedMember)
})
export type ClusterAudit = typeof ClusterAudit.Type

/** For audit requests, `NotLeader` means that the request reached a node other than the intended member. */
const error = Schema.Union([NodeStopped, NotLeader, TooManyProposals])

export class AuditApi extends RpcGroup.make(
  /** Audits the responding node. */
  Rpc.make("MemberAudit", { success: MemberAudit, error }),
  /** Audits every member, and retires the DEK if no member needs it. */
  Rpc.make("RetireDek", {
    payload: { keyId: Ids.KeyId, locksOutClients: Schema.optionalKey(Schema.Boolean) },
    error: Schema.Union([...proposeFailures, DekNeeded, DekUnknown])
  }),
  /** Begins a full rotation, unless another one has followed `previousIndex`. Returns the latest one. */
  Rpc.make("RotationBegin", {
    payload: { previousIndex: Ids.LogIndex },
    success: Schema.Struct({ begunIndex: Ids.LogIndex }),
    error: Schema.Union([...proposeFailures, CapabilityCheckFailed])
  }),
  /** Audits every member. If the rotation's old keys encrypt nothing, retires those that no client needs. */
  Rpc.make("RotationFinish", {
    payload: { begunIndex: Ids.LogIndex },
    success: Schema.Struct({
      keptKeys: Schema.Array(
        Schema.Struct({
          keyId: Ids.KeyId,
          clients: Schema.optionalKey(Schema.Array(Schema.String))
        })
      )
    }),
    error: Schema.Union([...proposeFailures, DekNeeded])
  }),
  /** Audits every member. The responding node queries the others. */
  Rpc.make("ClusterAudit", { success: ClusterAudit, error })
) {}
