/**
 * The members of the group in the replicated state: the configuration, who each number is, and which
 * clients they serve (SPEC §8, §15, §21).
 *
 * Immutable, and computed from the log alone, so that every replica has the same at the same index.
 * What must never happen here: a number given to a second node, one name for two members, a
 * configuration other than the one the Raft core computes from the same entry.
 * Proof: `test/domain/members/Members.test.ts`.
 */
import * as Access from "../grants/Access.ts"
import * as SeenKeys from "../grants/SeenKeys.ts"
import type { KeyId, MemberId, NodeName } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import * as Level from "../level/Level.ts"
import * as Membership from "../raft/Membership.ts"
import * as MembershipChange from "../raft/MembershipChange.ts"
import type { Member } from "./Member.ts"
import * as MembersContext from "./MembersContext.ts"

/**
 * **Invariants** (1) `byId` has exactly the members of the configuration, in ascending order; (2) no
 * two of them have one name, one incarnation or one key; (3) every id that was ever given is below
 * `nextMemberId`.
 */
export interface Members {
  readonly configuration: Membership.Membership
  readonly byId: ReadonlyMap<MemberId, Member>
  readonly nextMemberId: MemberId
  /** Of the cluster: what all of them can read. */
  readonly level: number
  readonly access: Access.Access
  /** Are local users rejected although nobody has access? Always false below `Level.closable`. */
  readonly isClosed: boolean
  /** Was the cluster sealed before its first write? Always false below `Level.closable`. */
  readonly isSealedFromStart: boolean
  /** Of which DEK the key is made by which clients know the cluster (SPEC §21); 0: of the first. */
  readonly clusterKeyId: KeyId
}

/** Before the founding. */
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
 * Why a committed change has no effect: the core's reasons, and
 * - `malformedContext`: its members cannot be read;
 * - `memberNotDescribed`: it adds or updates a number and does not say who that is;
 * - `memberIdUsed`: the number was given before;
 * - `memberTaken`: another member has that name, incarnation or key;
 * - `memberNotPinned`: it has no pin, and the members of this cluster have.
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

/** A change with the description of those it adds or updates. */
export const changeOf = (
  change: Pick<MembershipChange.MembershipChange, "steps" | "transition">,
  described: ReadonlyArray<Member>
): MembershipChange.MembershipChange => ({ ...change, context: MembersContext.encode(described) })

/** The founding of a cluster: one change for each of its first voters, in order. */
export const founding = (
  voters: ReadonlyArray<Member>
): ReadonlyArray<MembershipChange.MembershipChange> =>
  voters.map((voter) =>
    changeOf({ transition: "auto", steps: [{ action: "addVoter", member: voter.id }] }, [voter])
  )

/** The change that the Raft core is to make as well; none if the state has refused it. */
export function effective(
  data: Uint8Array,
  outcome: MembershipOutcome
): MembershipChange.MembershipChange | undefined {
  if (outcome._tag === "Refused") return undefined
  const change = MembershipChange.decode(data)
  invariant(change !== undefined, "a change of the membership that was applied can be decoded")
  return change
}

/** Applies a committed change, whole or not at all. */
export function apply(
  members: Members,
  change: MembershipChange.MembershipChange
): { readonly outcome: MembershipOutcome; readonly members: Members } {
  const refused = (reason: RefusedReason) => ({
    outcome: { _tag: "Refused", reason } as const,
    members
  })
  const described = MembersContext.decode(change.context, members.level)
  if (described === undefined) return refused("malformedContext")
  const changed = MembershipChange.apply(members.configuration, change)
  if (changed._tag === "Refused") return refused(changed.reason)
  const rows = new Map(members.byId)
  for (const { action, member: id } of change.steps) {
    if (id === 0 || action === "remove") continue
    const description = described.find((member) => member.id === id)
    const reason = descriptionRefusalOf(members, rows, id, description, action === "update")
    if (reason !== undefined) return refused(reason)
    if (description !== undefined) rows.set(id, description)
  }
  const { membership: configuration } = changed
  const byId = new Map<MemberId, Member>()
  for (const id of Membership.allMembers(configuration)) byId.set(id, rows.get(id)!)
  const nextMemberId = Math.max(members.nextMemberId, ...[...byId.keys()].map((id) => id + 1))
  return {
    outcome: { _tag: "Changed", configuration },
    members: { ...members, configuration, byId, nextMemberId: nextMemberId as MemberId }
  }
}

/** Raises the level, and gives every member its pin. */
export function raised(
  members: Members,
  { level, pins }: Level.RaiseLevel
): { readonly outcome: Level.LevelOutcome; readonly members: Members } {
  const { byId, level: before } = members
  if (level <= before) return { outcome: { _tag: "AlreadyActive" }, members }
  const isOfAll = pins.size === byId.size && [...byId.keys()].every((id) => pins.has(id))
  const isNext = level === before + 1 && new Set(pins.values()).size === pins.size
  const isKept = [...byId].every(([id, { pin }]) => pin === undefined || pin === pins.get(id))
  if (!isOfAll || !isNext || !isKept) return { outcome: { _tag: "Stale" }, members }
  const rows = [...byId].map(([id, member]) => [id, { ...member, pin: pins.get(id) }] as const)
  const isClosed = level >= Level.closable && members.access.size > 0
  return {
    outcome: { _tag: "Applied" },
    members: { ...members, level, isClosed, byId: new Map(rows) }
  }
}

/** Makes the key by which clients know the cluster of that storage DEK, which the cluster has. */
export function renewed(
  members: Members,
  clusterKeyId: KeyId
): { readonly outcome: Access.AccessOutcome; readonly members: Members } {
  if (members.level < Level.renewable) return { outcome: { _tag: "Refused" }, members }
  if (members.clusterKeyId === clusterKeyId) return { outcome: { _tag: "AlreadySo" }, members }
  return { outcome: { _tag: "Applied" }, members: { ...members, clusterKeyId } }
}

/**
 * Gives a client access, or takes it, or records how it knows the cluster. `currentKeyId`: the DEK from
 * which the present key of the cluster is derived.
 */
export function accessed(
  members: Members,
  command: Exclude<Access.AccessCommand, { readonly _tag: "RenewClusterKey" }>,
  currentKeyId?: KeyId
): { readonly outcome: Access.AccessOutcome; readonly members: Members } {
  const isLater = command._tag === "GrantAccess" && command.grant.role === "backup"
  if (members.level < (isLater ? Level.renewable : Level.accessible)) {
    return { outcome: { _tag: "Refused" }, members }
  }
  const isRecorded = members.level >= Level.seenKeys && currentKeyId !== undefined
  if (command._tag === "ClusterKeySeen") {
    if (!isRecorded) return { outcome: { _tag: "Refused" }, members }
    const { access, outcome } = Access.seen(members.access, command, currentKeyId)
    return { outcome, members: access === members.access ? members : { ...members, access } }
  }
  if (command._tag === "OpenAccess") return opened(members)
  const seen = isRecorded ? SeenKeys.given(currentKeyId) : undefined
  const { access, outcome } = Access.apply(
    members.access,
    command._tag === "GrantAccess" && seen !== undefined
      ? { ...command, grant: { ...command.grant, seen } }
      : command
  )
  const isClosed = members.isClosed || (members.level >= Level.closable && access.size > 0)
  return {
    outcome,
    members: access === members.access ? members : { ...members, access, isClosed }
  }
}

function opened(members: Members): ReturnType<typeof accessed> {
  if (members.level < Level.closable || members.access.size > 0) {
    return { outcome: { _tag: "Refused" }, members }
  }
  if (!members.isClosed) return { outcome: { _tag: "AlreadySo" }, members }
  return { outcome: { _tag: "Applied" }, members: { ...members, isClosed: false } }
}

/** May this member be described so? Of a known one only the address may change, and later its pin. */
function descriptionRefusalOf(
  { level, nextMemberId }: Members,
  rows: ReadonlyMap<MemberId, Member>,
  id: MemberId,
  description: Member | undefined,
  isUpdate: boolean
): RefusedReason | undefined {
  const known = rows.get(id)
  if (description === undefined) {
    return known === undefined || isUpdate ? "memberNotDescribed" : undefined
  }
  if (known === undefined && isUpdate) return "memberNotDescribed"
  if (known === undefined && id < nextMemberId) return "memberIdUsed"
  if (level >= Level.pinned && description.pin === undefined) return "memberNotPinned"
  const isTaken = [...rows.values()].some(
    (other) =>
      other.id !== id &&
      (other.nodeName === description.nodeName ||
        other.incarnation === description.incarnation ||
        (other.pin !== undefined && other.pin === description.pin))
  )
  const isOther =
    known !== undefined &&
    (known.nodeName !== description.nodeName ||
      known.incarnation !== description.incarnation ||
      (known.pin !== description.pin && !(isUpdate && level >= Level.sealedKeys)))
  return isTaken || isOther ? "memberTaken" : undefined
}
