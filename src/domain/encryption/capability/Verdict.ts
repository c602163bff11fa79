/**
 * Decides whether each node can take part in encryption, and if not, why (SPEC §14).
 *
 * Every node answers a challenge, including the leader itself, and the leader judges each answer. A node
 * passes only with a valid proof for every requested data key.
 * Proof: `Verdict.test.ts`.
 */

import type { ClusterId, KeyId, MemberId, NodeName } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { WriterIdentity } from "../WriterIdentity.ts"
import type { Row } from "../WriterRegistry.ts"
import type { CapabilityAnswer } from "./CapabilityAnswer.ts"
import * as Formats from "./Formats.ts"
import type { CapabilityReason, IdentityDifference, UnreachableDetail } from "./Reason.ts"

/** The node that was challenged. `member` is `undefined` for a node that is waiting to join. */
export interface ChallengedNode extends WriterIdentity {
  readonly member: { readonly clusterId: ClusterId; readonly id: MemberId } | undefined
}

/** What the leader knows in addition to the node's answer. */
export interface Facts {
  /** The data keys for which the challenge requested a proof. */
  readonly keyIds: ReadonlyArray<KeyId>
  /** The data keys for which the answer holds a valid proof. */
  readonly proven: ReadonlySet<KeyId>
  /** The restart counter (epoch) that the cluster has recorded for this node and the raft data key. */
  readonly row: Pick<Row, "lastEpoch" | "openingId"> | undefined
}

/** A node's answer, and the leader's verdict on that node. */
export interface Report {
  readonly nodeName: NodeName
  /** `undefined` if the node did not answer. */
  readonly answer: CapabilityAnswer | undefined
  /** Why the node failed the capability check, or `undefined` if it passed. */
  readonly reason: CapabilityReason | undefined
}

export const unreachable = ({ nodeName }: WriterIdentity, detail: UnreachableDetail): Report => ({
  nodeName,
  answer: undefined,
  reason: { _tag: "Unreachable", detail }
})

export const judge = (node: ChallengedNode, answer: CapabilityAnswer, facts: Facts): Report => ({
  nodeName: node.nodeName,
  answer,
  reason: identityReason(node, answer) ?? keysReason(answer, facts) ?? epochReason(answer, facts)
})

/** Checks that the node can read the formats that the cluster uses at `level`. The check needs no keys. */
export const judgeLevel = (
  node: ChallengedNode,
  answer: CapabilityAnswer,
  level: number
): Report => ({
  nodeName: node.nodeName,
  answer,
  reason: identityReason(node, answer, Formats.ofLevel(level))
})

/**
 * Rewords the verdict on a member that was probed before the first data keys. The member has just passed the
 * check with its loaded KEK, so the reason is about its source. `withoutKek` together with a proof means that
 * the source works, but the member's data directory holds the KEK.
 */
export function ofFirstProbe(report: Report): Report {
  const { answer, reason } = report
  if (answer === undefined) return report
  if (reason?._tag === "KeyNotHeld")
    return { ...report, reason: { ...reason, isSourceChanged: true } }
  if (reason?._tag !== "KekMissing") return report
  const problem = answer.proofs.length === 0 ? "sourceFails" : "inDataDirectory"
  return { ...report, reason: { ...reason, problem } }
}

/** Returns the nodes that failed the capability check. */
export const refused = (reports: ReadonlyArray<Pick<Report, "nodeName" | "reason">>) =>
  reports.flatMap(({ nodeName, reason }) => (reason === undefined ? [] : [{ nodeName, reason }]))

function identityReason(
  node: ChallengedNode,
  answer: CapabilityAnswer,
  needed = Formats.formats
): CapabilityReason | undefined {
  const wrong = (difference: IdentityDifference) => ({ _tag: "WrongIdentity", difference }) as const
  if (answer.member?.clusterId !== node.member?.clusterId) return wrong("cluster")
  if (answer.nodeName !== node.nodeName) return wrong("name")
  if (answer.incarnation !== node.incarnation) return wrong("incarnation")
  if (answer.member?.id !== node.member?.id) return wrong("member")
  const format = Formats.tooOld(answer.formats, needed)
  if (format === undefined) return undefined
  const { name, understood, version } = format
  return { _tag: "FormatTooOld", format: name, needed: version, understood }
}

function keysReason(
  { encryption, proofs }: CapabilityAnswer,
  { keyIds, proven }: Facts
): CapabilityReason | undefined {
  if (encryption === "off") return { _tag: "EncryptionOff" }
  if (encryption === "withoutKek") return { _tag: "KekMissing" }
  const hasProof = (id: KeyId) => proofs.some(({ keyId }) => keyId === id)
  const missing = keyIds.filter((id) => !hasProof(id))
  if (missing.length > 0) return { _tag: "KeyNotHeld", keyIds: missing }
  const wrong = keyIds.filter((id) => !proven.has(id))
  return wrong.length > 0 ? { _tag: "ProofWrong", keyIds: wrong } : undefined
}

function epochReason(
  { epoch, epochTakenBy }: CapabilityAnswer,
  { row }: Facts
): CapabilityReason | undefined {
  if (epoch > Limits.localEpochMax) return { _tag: "LocalEpochOutOfRange", epoch }
  const registered = row?.lastEpoch ?? 0
  const isTakenByOtherOpening =
    row !== undefined &&
    epoch === registered &&
    epochTakenBy !== undefined &&
    epochTakenBy !== row.openingId
  if (epoch < registered || isTakenByOtherOpening)
    return { _tag: "EpochBelowRegistry", epoch, registered }
  const isLast = epoch === Limits.localEpochMax && epochTakenBy === undefined
  return isLast ? { _tag: "EpochExhausted", epoch } : undefined
}
