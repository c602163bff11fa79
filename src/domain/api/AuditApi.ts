/**
 * The audit of what is in clear, on the wire (SPEC §18). Unknown to members of earlier releases.
 *
 * Both calls take as long as it takes to look at everything, so nobody waits for them by a time.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { MemberAudit } from "../audit/MemberAudit.ts"
import { DekNeeded, DekUnknown } from "../encryption/Errors.ts"
import { NodeStopped, NotLeader, TooManyProposals } from "../engine/Errors.ts"
import * as Ids from "../Ids.ts"
import { proposeFailures } from "./ProposeFailures.ts"

/** A member, and what it has found; else why nobody knows. */
export const AuditedMember = Schema.Struct({
  id: Ids.MemberId,
  nodeName: Ids.NodeName,
  role: Schema.Literals(["voter", "learner"]),
  audit: Schema.optionalKey(MemberAudit),
  unanswered: Schema.optionalKey(
    Schema.Struct({
      reason: Schema.Literals([
        "ConnectionLost",
        "EarlierRelease",
        "EndpointUnknown",
        "EndpointUnreachable",
        "NodeStopped",
        "OtherNode",
        "RequestDied"
      ]),
      message: Schema.String
    })
  )
})
export type AuditedMember = typeof AuditedMember.Type

export const ClusterAudit = Schema.Struct({
  clusterId: Ids.ClusterId,
  /** Did a leader confirm that these are all members? */
  isConfirmed: Schema.Boolean,
  members: Schema.Array(AuditedMember)
})
export type ClusterAudit = typeof ClusterAudit.Type

/** `NotLeader`: the request was meant for another node. */
const error = Schema.Union([NodeStopped, NotLeader, TooManyProposals])

export class AuditApi extends RpcGroup.make(
  /** Of the node that is asked. */
  Rpc.make("MemberAudit", { success: MemberAudit, error }),
  /** Once no member needs it: looks at everything that they have. */
  Rpc.make("RetireDek", {
    payload: { keyId: Ids.KeyId, locksOutClients: Schema.optionalKey(Schema.Boolean) },
    error: Schema.Union([...proposeFailures, DekNeeded, DekUnknown])
  }),
  /** Of every member; the node that is asked asks the others. */
  Rpc.make("ClusterAudit", { success: ClusterAudit, error })
) {}
