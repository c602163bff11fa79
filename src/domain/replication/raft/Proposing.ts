/**
 * Appends proposals to the leader's log (Raft thesis §3.5, SPEC §10).
 *
 * A batch is appended completely or not at all. A refused batch changes nothing.
 * Proof: `Proposing.test.ts`.
 */
import type { LogIndex, MemberId, Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { Entry, EntryKind } from "./Entry.ts"
import * as Membership from "./Membership.ts"
import * as MembershipChange from "./MembershipChange.ts"
import * as Position from "./Position.ts"
import { appendOwn, broadcastAppend } from "./Replication.ts"
import type { Leader } from "./Role.ts"
import { leaderOf, type State } from "./State.ts"

/**
 * An entry to propose. It has no term and index yet.
 *
 * If `data` is a function, the core calls it exactly once, after accepting the batch, and in batch order. The
 * function receives the entry's final term and index, so it can bind an encrypted payload to that position.
 * If the function throws, the core is unchanged. In a `membership` draft, `data` is never a function: it
 * holds the bytes from `MembershipChange.encode`.
 */
export interface Draft {
  readonly kind: EntryKind
  readonly data: Uint8Array | ((position: Position.Position) => Uint8Array)
}

/** The entries were appended at `[from, until)` in `term`. A later leader can still replace them. */
export interface Appended {
  readonly _tag: "Appended"
  readonly term: Term
  readonly from: LogIndex
  readonly until: LogIndex
}

/** This member is not the leader. Retry at `leader`, if it is known. */
export interface NotLeader {
  readonly _tag: "NotLeader"
  readonly leader: MemberId | undefined
}

/** This leader was removed from the group, and leads only until the others elect a successor. */
export interface NotMember {
  readonly _tag: "NotMember"
}

/** A leadership transfer is in progress. Retry after an election timeout. */
export interface TransferInProgress {
  readonly _tag: "TransferInProgress"
  readonly transferee: MemberId
}

/** Too much data is waiting to be committed and applied. Retry later. */
export interface UncommittedTooLarge {
  readonly _tag: "UncommittedTooLarge"
  readonly uncommittedBytes: number
  readonly uncommittedBytesMax: number
}

/**
 * The membership change cannot be made now. `pending` means that the log might hold another change that is
 * not applied yet. `malformed` means that the data cannot be decoded.
 */
export interface MembershipChangeRefused {
  readonly _tag: "MembershipChangeRefused"
  readonly reason: "malformed" | "pending" | MembershipChange.Refusal
}

export type Rejected =
  | NotLeader
  | NotMember
  | TransferInProgress
  | UncommittedTooLarge
  | MembershipChangeRefused

export type Proposed = Appended | Rejected

/** Appends a batch and sends it to the members. */
export function propose(state: State, drafts: ReadonlyArray<Draft>): Proposed {
  invariant(drafts.length > 0, "a batch has at least one entry")
  const leader = state.role
  if (leader._tag !== "Leader") return { _tag: "NotLeader", leader: leaderOf(state) }
  if (!leader.progress.has(state.id)) return { _tag: "NotMember" }
  const { transferee } = leader
  if (transferee !== undefined) return { _tag: "TransferInProgress", transferee }
  const membershipIndex = checkMembershipChanges(state, leader, drafts)
  if (typeof membershipIndex === "object") return membershipIndex
  const tooLarge = checkQuota(state, leader, drafts)
  if (tooLarge !== undefined) return tooLarge
  const from = Position.after(state.log.lastIndex)
  const entries = drafts.map((draft, offset) =>
    toEntry(draft, { term: state.term, index: Position.plus(from, offset) })
  )
  leader.membershipPendingUntil = membershipIndex
  appendOwn(state, leader, entries)
  broadcastAppend(state, leader)
  return { _tag: "Appended", term: state.term, from, until: Position.plus(from, drafts.length) }
}

function toEntry({ data, kind }: Draft, position: Position.Position): Entry {
  const { index, term } = position
  return { term, index, kind, data: typeof data === "function" ? data(position) : data }
}

/**
 * Limits the uncommitted data in the leader's log. If the log has no uncommitted data, a batch of any size is
 * accepted. A draft whose `data` is a function counts as one byte here, because its size is not known yet.
 * The draft's real size is added after the append, so the total can exceed the limit by one batch.
 */
function checkQuota(
  { options }: State,
  { uncommittedBytes }: Leader,
  drafts: ReadonlyArray<Draft>
): UncommittedTooLarge | undefined {
  let bytes = 0
  for (const { data } of drafts) bytes += typeof data === "function" ? 1 : data.length
  const { uncommittedBytesMax } = options
  const isTooLarge =
    uncommittedBytes > 0 && bytes > 0 && uncommittedBytes + bytes > uncommittedBytesMax
  return isTooLarge
    ? { _tag: "UncommittedTooLarge", uncommittedBytes, uncommittedBytesMax }
    : undefined
}

/**
 * Checks the membership changes in the batch. Returns a refusal, or the index that must be applied before the
 * next change is allowed. Only one change can be pending, so the configuration stays the same between this
 * check and the moment when the change is applied.
 */
function checkMembershipChanges(
  { log, membership }: State,
  { membershipPendingUntil }: Leader,
  drafts: ReadonlyArray<Draft>
): LogIndex | MembershipChangeRefused {
  let pendingUntil = membershipPendingUntil
  let index = log.lastIndex
  for (const { data, kind } of drafts) {
    index = Position.after(index)
    if (kind !== "membership") continue
    invariant(typeof data !== "function", "a membership change is never sealed")
    const change = MembershipChange.decode(data)
    if (change === undefined) return refuse("malformed")
    if (pendingUntil > log.applied) return refuse("pending")
    const isEmpty = change.steps.length === 0
    if (isEmpty && !Membership.isJoint(membership)) return refuse("notJoint")
    const result = MembershipChange.apply(membership, change)
    if (result._tag === "Refused") return refuse(result.reason)
    pendingUntil = index
  }
  return pendingUntil
}

const refuse = (reason: MembershipChangeRefused["reason"]): MembershipChangeRefused => ({
  _tag: "MembershipChangeRefused",
  reason
})
