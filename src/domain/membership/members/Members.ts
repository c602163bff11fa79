/**
 * The members of the group in the replicated state: the configuration, the node behind each member id, and
 * the clients that have access (SPEC §8, §15, §21).
 *
 * A `Members` value is immutable and is computed from the log alone. So all replicas have the same value at
 * the same log index. A member id is never reused, and no two members share a name. The Raft core keeps its
 * own copy of the configuration, and the two copies are always equal once both have applied the same entry.
 * Proof: `test/domain/membership/members/Members.test.ts`.
 */

import type { KeyId, MemberId, NodeName, Revision } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Membership from "../../replication/raft/Membership.ts"
import * as MembershipChange from "../../replication/raft/MembershipChange.ts"
import * as Access from "../grants/Access.ts"
import * as Rights from "../grants/Rights.ts"
import * as UsedClusterKeys from "../grants/UsedClusterKeys.ts"
import * as Level from "../level/Level.ts"
import { type Member, withJoining } from "./Member.ts"
import * as MembersContext from "./MembersContext.ts"

/**
 * **Invariants**
 * - `byId` has exactly the members of the configuration, in ascending order.
 * - No two members share a name, an incarnation or a public key.
 * - Only a learner has `isJoining`.
 * - Every id that was ever assigned is below `nextMemberId`.
 */
export interface Members {
  readonly configuration: Membership.Membership
  readonly byId: ReadonlyMap<MemberId, Member>
  readonly nextMemberId: MemberId
  /** The cluster's level (format version). Every member supports the formats of this level. */
  readonly level: number
  readonly access: Access.Access
  /**
   * If true, access control stays on even when the list of clients is empty. Even users on a node's own
   * machine then need an access file. Always false below `Level.accessStaysClosed`.
   */
  readonly isClosed: boolean
  /**
   * True if the cluster was encrypted before its first write. Always false below `Level.accessStaysClosed`.
   */
  readonly isSealedFromStart: boolean
  /**
   * The id of the DEK from which the cluster key is derived (SPEC §21). 0 stands for the oldest storage DEK.
   */
  readonly clusterKeyId: KeyId
}

/** The state before the cluster is founded. */
export const empty: Members = {
  configuration: Membership.empty,
  byId: new Map(),
  nextMemberId: 1 as MemberId,
  level: Level.first,
  access: Access.none,
  isClosed: false,
  isSealedFromStart: false,
  clusterKeyId: 0 as KeyId
}

/**
 * Why a committed membership change has no effect. This is a refusal from the Raft core, or one of these:
 * - `malformedContext`: the member descriptions in the change cannot be decoded;
 * - `memberNotDescribed`: the change adds or updates a member id without describing the member;
 * - `memberIdUsed`: the id was assigned before;
 * - `memberTaken`: another member has that name, incarnation or public key, or the change would alter
 *   the identity of an existing member;
 * - `memberNotPinned`: the member has no pin, but this cluster requires pins.
 */
export type RefusedReason =
  | MembershipChange.Refusal
  | "malformedContext"
  | "memberNotDescribed"
  | "memberIdUsed"
  | "memberTaken"
  | "memberNotPinned"

/** What a committed change did. */
export type MembershipOutcome =
  | { readonly _tag: "Changed"; readonly configuration: Membership.Membership }
  | { readonly _tag: "Refused"; readonly reason: RefusedReason }

export const memberOf = (members: Members, nodeName: NodeName): Member | undefined =>
  [...members.byId.values()].find((member) => member.nodeName === nodeName)

/** Builds a membership change. `descriptions` are the records of the members that it adds or updates. */
export const changeOf = (
  change: Pick<MembershipChange.MembershipChange, "steps" | "transition">,
  descriptions: ReadonlyArray<Member>
): MembershipChange.MembershipChange => ({
  ...change,
  context: MembersContext.encode(descriptions)
})

/** Returns the changes that create a cluster: one change for each initial voter, in order. */
export const founding = (
  voters: ReadonlyArray<Member>
): ReadonlyArray<MembershipChange.MembershipChange> =>
  voters.map((voter) =>
    changeOf({ transition: "auto", steps: [{ action: "addVoter", member: voter.id }] }, [voter])
  )

/**
 * Returns the change in a committed membership entry, so that the Raft core can make the same change. Returns
 * `undefined` if `outcome` says that the change was refused.
 */
export function effective(
  data: Uint8Array,
  outcome: MembershipOutcome
): MembershipChange.MembershipChange | undefined {
  if (outcome._tag === "Refused") return undefined
  const change = MembershipChange.decode(data)
  invariant(change !== undefined, "an applied membership change can be decoded")
  return change
}

/** Applies a committed change completely or not at all. */
export function apply(
  members: Members,
  change: MembershipChange.MembershipChange
): { readonly outcome: MembershipOutcome; readonly members: Members } {
  const refuse = (reason: RefusedReason) => ({
    outcome: { _tag: "Refused", reason } as const,
    members
  })
  const descriptions = MembersContext.decode(change.context, members.level)
  if (descriptions === undefined) return refuse("malformedContext")
  const result = MembershipChange.apply(members.configuration, change)
  if (result._tag === "Refused") return refuse(result.reason)
  const rows = new Map(members.byId)
  for (const { action, member: id } of change.steps) {
    if (id === 0 || action === "remove") continue
    const description = descriptions.find((member) => member.id === id)
    const reason = descriptionRefusalOf(members, rows, id, description, action === "update")
    if (reason !== undefined) return refuse(reason)
    const row = description ?? rows.get(id)!
    // An update keeps the stored mark, because the leader may have built the update from an older record.
    const marked = action === "update" ? rows.get(id)! : row
    rows.set(id, withJoining(row, action !== "addVoter" && marked.isJoining === true))
  }
  const { membership: configuration } = result
  const byId = new Map<MemberId, Member>()
  for (const id of Membership.allMembers(configuration)) byId.set(id, rows.get(id)!)
  const nextMemberId = Math.max(members.nextMemberId, ...[...byId.keys()].map((id) => id + 1))
  return {
    outcome: { _tag: "Changed", configuration },
    members: { ...members, configuration, byId, nextMemberId: nextMemberId as MemberId }
  }
}

/** Returns `isClosed` at `level`. A grant closes a cluster, and only `OpenAccess` opens it. */
export const isClosedAt = ({ access, isClosed }: Members, level: number): boolean =>
  isClosed || (level >= Level.accessStaysClosed && access.size > 0)

/** Raises the cluster's level, and stores the pin (public key hash) of every member. */
export function raised(
  members: Members,
  { level, pins }: Level.RaiseLevel
): { readonly outcome: Level.LevelOutcome; readonly members: Members } {
  const { byId, level: currentLevel } = members
  if (level <= currentLevel) return { outcome: { _tag: "AlreadyActive" }, members }
  const coversAllMembers = pins.size === byId.size && [...byId.keys()].every((id) => pins.has(id))
  const isNext = level === currentLevel + 1 && new Set(pins.values()).size === pins.size
  const keepsExistingPins = [...byId].every(
    ([id, { pin }]) => pin === undefined || pin === pins.get(id)
  )
  if (!coversAllMembers || !isNext || !keepsExistingPins)
    return { outcome: { _tag: "Stale" }, members }
  const rows = [...byId].map(([id, member]) => [id, { ...member, pin: pins.get(id) }] as const)
  const isClosed = isClosedAt(members, level)
  return {
    outcome: { _tag: "Applied" },
    members: { ...members, level, isClosed, byId: new Map(rows) }
  }
}

/**
 * Renews the cluster key: from now on it is derived from the storage DEK `clusterKeyId`. The caller must
 * check that the DEK exists.
 */
export function renewed(
  members: Members,
  clusterKeyId: KeyId
): { readonly outcome: Access.AccessOutcome; readonly members: Members } {
  if (members.level < Level.clusterKeyRenewal) return { outcome: { _tag: "Refused" }, members }
  if (members.clusterKeyId === clusterKeyId) return { outcome: { _tag: "AlreadySo" }, members }
  return { outcome: { _tag: "Applied" }, members: { ...members, clusterKeyId } }
}

/**
 * Applies an access command, such as one that grants access, revokes access, or reports which cluster key a
 * client uses. `currentKeyId` identifies the DEK from which the current cluster key is derived.
 */
export function accessed(
  members: Members,
  command: Exclude<Access.AccessCommand, { readonly _tag: "ChangeAccess" | "RenewClusterKey" }>,
  currentKeyId?: KeyId
): { readonly outcome: Access.AccessOutcome; readonly members: Members } {
  const level = command._tag === "GrantAccess" ? levelOf(command.grant) : Level.clientGrants
  if (members.level < level) return { outcome: { _tag: "Refused" }, members }
  const isRecorded = members.level >= Level.fingerprintTracking && currentKeyId !== undefined
  if (command._tag === "ClusterKeySeen") {
    if (!isRecorded) return { outcome: { _tag: "Refused" }, members }
    const { access, outcome } = Access.seen(members.access, command, currentKeyId)
    return { outcome, members: access === members.access ? members : { ...members, access } }
  }
  if (command._tag === "OpenAccess") return openAccess(members)
  const seen = isRecorded ? UsedClusterKeys.given(currentKeyId) : undefined
  const { access, outcome } = Access.apply(
    members.access,
    command._tag === "GrantAccess" && seen !== undefined
      ? { ...command, grant: { ...command.grant, seen } }
      : command
  )
  const isClosed = isClosedAt({ ...members, access }, members.level)
  return {
    outcome,
    members: access === members.access ? members : { ...members, access, isClosed }
  }
}

/** Returns the lowest level that can store a grant with these rights. */
export function levelOf({ otherPrefixes, role }: Access.Rights): number {
  if (otherPrefixes !== undefined) return Level.severalPrefixes
  return role === "backup" ? Level.clusterKeyRenewal : Level.clientGrants
}

/** Replaces a client's rights. `next` is the revision of the first write after the change. */
export function rightsChanged(
  members: Members,
  command: Access.ChangeAccess,
  next: Revision
): ReturnType<typeof accessed> {
  if (members.level < Level.severalPrefixes) return { outcome: { _tag: "Refused" }, members }
  const { access, outcome } = Rights.change(members.access, command, next)
  return { outcome, members: access === members.access ? members : { ...members, access } }
}

function openAccess(members: Members): ReturnType<typeof accessed> {
  if (members.level < Level.accessStaysClosed || members.access.size > 0) {
    return { outcome: { _tag: "Refused" }, members }
  }
  if (!members.isClosed) return { outcome: { _tag: "AlreadySo" }, members }
  return { outcome: { _tag: "Applied" }, members: { ...members, isClosed: false } }
}

/**
 * Checks the description of an added or updated member. Returns the reason to refuse the change, if any.
 * Below `Level.sealedNodeKeys`, an update can change only the address. At that level or higher, it can also
 * change the pin.
 */
function descriptionRefusalOf(
  { level, nextMemberId }: Members,
  rows: ReadonlyMap<MemberId, Member>,
  id: MemberId,
  description: Member | undefined,
  isUpdate: boolean
): RefusedReason | undefined {
  const existing = rows.get(id)
  if (description === undefined) {
    return existing === undefined || isUpdate ? "memberNotDescribed" : undefined
  }
  if (existing === undefined && isUpdate) return "memberNotDescribed"
  if (existing === undefined && id < nextMemberId) return "memberIdUsed"
  if (level >= Level.memberPins && description.pin === undefined) return "memberNotPinned"
  const isTaken = [...rows.values()].some(
    (other) =>
      other.id !== id &&
      (other.nodeName === description.nodeName ||
        other.incarnation === description.incarnation ||
        (other.pin !== undefined && other.pin === description.pin))
  )
  const changesIdentity =
    existing !== undefined &&
    (existing.nodeName !== description.nodeName ||
      existing.incarnation !== description.incarnation ||
      (existing.pin !== description.pin && !(isUpdate && level >= Level.sealedNodeKeys)))
  return isTaken || changesIdentity ? "memberTaken" : undefined
}
