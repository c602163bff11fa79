/**
 * The nodes that recently introduced themselves to this member, and the rule for answering them (SPEC §15).
 *
 * Any node can introduce itself, so only a limited number of introductions are kept, and they expire. A node
 * gets the answer `Admitted` only if both its name and its incarnation match a member.
 * Proof: `IntroductionBook.test.ts`.
 */
import * as Compatibility from "../../Compatibility.ts"
import type { Endpoint } from "../../Endpoint.ts"
import type { ClusterId, Incarnation, MemberId, NodeName, Pin } from "../../Ids.ts"
import type { AdmissionAnswer } from "./AdmissionAnswer.ts"
import type { Introduction } from "./Introduction.ts"
import * as PinTable from "./PinTable.ts"

/** A member as this node knows it. */
export interface KnownMember {
  readonly id: MemberId
  readonly nodeName: NodeName
  readonly incarnation: Incarnation
  readonly address: Endpoint | undefined
  readonly pin?: Pin | undefined
}

/** The cluster state from which an answer is derived. */
export interface Cluster {
  readonly clusterId: ClusterId
  /** The member that answers. */
  readonly self: MemberId
  readonly members: Iterable<KnownMember>
  readonly leader: MemberId | undefined
}

/**
 * Returns the answer to an introduction. A refused node never retries, and a follower's member list might be
 * stale. So a follower that knows the leader redirects the node to the leader, instead of refusing the node.
 */
export function answerTo(introduction: Introduction, cluster: Cluster): AdmissionAnswer {
  if (Compatibility.isTooOld(introduction)) return { _tag: "Refused", reason: "protocolUnknown" }
  const { clusterId, leader, self } = cluster
  const members = [...cluster.members]
  const member = members.find(({ nodeName }) => nodeName === introduction.nodeName)
  if (member?.incarnation === introduction.incarnation) {
    const admitted = { _tag: "Admitted", clusterId, memberId: member.id } as const
    if (introduction.pin === undefined) return admitted
    // In a new cluster, the members are recorded first. Their pins (key hashes) follow in a later log entry.
    // The node must wait for that entry.
    if (member.pin === undefined) return { _tag: "Waiting", leader: undefined }
    const pins = PinTable.of(members)
    if (member.pin === introduction.pin) return { ...admitted, pins }
  }
  const address = members.find(({ id }) => id === leader)?.address
  const waiting = { _tag: "Waiting", leader: address } as const
  if (leader !== undefined && leader !== self) return waiting
  if (member !== undefined) return { _tag: "Refused", reason: "nameTaken" }
  if (members.some(({ incarnation }) => incarnation === introduction.incarnation)) {
    return { _tag: "Refused", reason: "directoryCopied" }
  }
  // The node has a bootstrap list but is not a member. Only the leader may refuse such a node, because a
  // follower's member list might be incomplete. A new cluster adds its first members with one log entry each,
  // and a follower might not have applied all those entries yet.
  const isFounded = leader === self
  return isFounded && introduction.listDigest !== undefined
    ? { _tag: "Refused", reason: "foundedWithout" }
    : waiting
}

interface Entry {
  readonly introduction: Introduction
  readonly atMillis: number
}

export interface BookLimits {
  readonly countMax: number
  readonly keptMillis: number
}

/** A mutable store of the newest introduction for each node name. Each introduction expires. */
export class IntroductionBook {
  private readonly limits: BookLimits
  /** Oldest first. */
  private readonly entries = new Map<NodeName, Entry>()

  constructor(limits: BookLimits) {
    this.limits = limits
  }

  /** Stores the introduction, and evicts the oldest if the book is full. */
  keep(introduction: Introduction, atMillis: number): void {
    this.entries.delete(introduction.nodeName)
    this.entries.set(introduction.nodeName, { introduction, atMillis })
    const [oldest] = this.entries.keys()
    if (this.entries.size > this.limits.countMax && oldest !== undefined)
      this.entries.delete(oldest)
  }

  /** Removes the introduction of a node that has been added, or that no longer waits to be added. */
  forget(nodeName: NodeName): void {
    this.entries.delete(nodeName)
  }

  newest(nodeName: NodeName, atMillis: number): Introduction | undefined {
    const entry = this.entries.get(nodeName)
    return entry !== undefined && this.isFresh(entry, atMillis) ? entry.introduction : undefined
  }

  /** Oldest first. */
  all(atMillis: number): ReadonlyArray<Introduction> {
    const fresh = [...this.entries.values()].filter((entry) => this.isFresh(entry, atMillis))
    return fresh.map(({ introduction }) => introduction)
  }

  private isFresh(entry: Entry, atMillis: number): boolean {
    return atMillis - entry.atMillis <= this.limits.keptMillis
  }
}
