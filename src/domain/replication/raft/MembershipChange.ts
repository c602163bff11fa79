/**
 * Derives one configuration from another (Raft thesis §4, §4.2.1, §4.3).
 *
 * A change that adds or removes at most one voter can take effect directly, because the old and new
 * majorities overlap. Any other change goes through a joint configuration. The outgoing voters keep their
 * vote during that joint configuration. For example, a voter that is demoted to a learner still votes until
 * the joint configuration ends.
 *
 * Two consecutive configurations never have disjoint majorities.
 * Proof: `MembershipChange.test.ts`.
 */
import type { MemberId } from "../../Ids.ts"
import * as Membership from "./Membership.ts"

/** One step of a change. A step that has no effect, such as adding an existing member, is not an error. */
export interface Step {
  /** `update` leaves the configuration unchanged. The driver uses it to change a member's address or key. */
  readonly action: "addVoter" | "addLearner" | "remove" | "update"
  /**
   * The member to change. A step whose member is 0 is skipped, so a driver can cancel a committed step by
   * setting this field to 0.
   */
  readonly member: MemberId
}

/**
 * - `auto`: uses a joint configuration only if there is more than one step. That configuration ends
 *   automatically.
 * - `implicit`: always uses a joint configuration, which ends automatically.
 * - `explicit`: always uses a joint configuration, which lasts until another change ends it.
 */
export type Transition = "auto" | "implicit" | "explicit"

/**
 * The content of a `membership` entry. If `transition` is `auto` and `steps` is empty, the entry ends a joint
 * configuration.
 */
export interface MembershipChange {
  readonly transition: Transition
  readonly steps: ReadonlyArray<Step>
  /** Data for the driver, such as names and addresses. The core ignores it. */
  readonly context: Uint8Array
}

/** Why a change cannot be made. */
export type Refusal =
  | "alreadyJoint"
  | "noVoters"
  | "notJoint"
  | "simpleWhileJoint"
  | "tooManyVotersChanged"
  | "allVotersRemoved"

/** The new configuration, or the refusal. */
export type Changed =
  | {
      readonly _tag: "Changed"
      readonly membership: Membership.Membership
      /**
       * The members that were added, including any member that this change removed and then added again. The
       * leader does not know yet how much of the log these members have.
       */
      readonly joined: ReadonlyArray<MemberId>
    }
  | { readonly _tag: "Refused"; readonly reason: Refusal }

/** The change that leaves a joint configuration. */
export const leaving: MembershipChange = {
  transition: "auto",
  steps: [],
  context: new Uint8Array(0)
}

export const isLeaving = ({ steps, transition }: MembershipChange): boolean =>
  transition === "auto" && steps.length === 0

/** Applies a change, using the transition that it specifies. */
export function apply(membership: Membership.Membership, change: MembershipChange): Changed {
  const { steps, transition } = change
  if (isLeaving(change)) return leaveJoint(membership)
  if (transition === "auto" && steps.length <= 1) return simple(membership, steps)
  return enterJoint(membership, steps, { autoLeave: transition !== "explicit" })
}

/** Changes at most one voter, without a joint configuration. */
export function simple(membership: Membership.Membership, steps: ReadonlyArray<Step>): Changed {
  if (Membership.isJoint(membership)) return refuse("simpleWhileJoint")
  const workspace = open(membership)
  applySteps(workspace, steps)
  if (workspace.voters.size === 0) return refuse("allVotersRemoved")
  const wasVoter = (id: MemberId) => membership.voters.includes(id)
  const addedCount = [...workspace.voters].filter((id) => !wasVoter(id)).length
  const removedCount = membership.voters.filter((id) => !workspace.voters.has(id)).length
  if (addedCount + removedCount > 1) return refuse("tooManyVotersChanged")
  return close(workspace, { autoLeave: false })
}

/**
 * Enters a joint configuration. The current voters are copied to `votersOutgoing`, and the steps then produce
 * the new `voters`.
 */
export function enterJoint(
  membership: Membership.Membership,
  steps: ReadonlyArray<Step>,
  { autoLeave }: { readonly autoLeave: boolean }
): Changed {
  if (Membership.isJoint(membership)) return refuse("alreadyJoint")
  if (membership.voters.length === 0) return refuse("noVoters")
  const workspace = open({ ...membership, votersOutgoing: membership.voters })
  applySteps(workspace, steps)
  return workspace.voters.size === 0 ? refuse("allVotersRemoved") : close(workspace, { autoLeave })
}

/** Ends a joint configuration: clears `votersOutgoing`, and makes the members in `learnersNext` learners. */
export function leaveJoint(membership: Membership.Membership): Changed {
  if (!Membership.isJoint(membership)) return refuse("notJoint")
  const { learners, learnersNext, voters } = membership
  return {
    _tag: "Changed",
    membership: Membership.make(voters, [...learners, ...learnersNext]),
    joined: []
  }
}

const refuse = (reason: Refusal): Changed => ({ _tag: "Refused", reason })

/** A configuration being changed. */
interface Workspace {
  readonly voters: Set<MemberId>
  readonly votersOutgoing: ReadonlySet<MemberId>
  readonly learners: Set<MemberId>
  readonly learnersNext: Set<MemberId>
  readonly joined: Set<MemberId>
}

const open = (membership: Membership.Membership): Workspace => ({
  voters: new Set(membership.voters),
  votersOutgoing: new Set(membership.votersOutgoing),
  learners: new Set(membership.learners),
  learnersNext: new Set(membership.learnersNext),
  joined: new Set()
})

const close = (workspace: Workspace, { autoLeave }: { readonly autoLeave: boolean }): Changed => ({
  _tag: "Changed",
  membership: {
    voters: Membership.sorted(workspace.voters),
    votersOutgoing: Membership.sorted(workspace.votersOutgoing),
    learners: Membership.sorted(workspace.learners),
    learnersNext: Membership.sorted(workspace.learnersNext),
    autoLeave
  },
  joined: Membership.sorted(workspace.joined)
})

function applySteps(workspace: Workspace, steps: ReadonlyArray<Step>): void {
  for (const { action, member } of steps) {
    if (member === 0) continue
    switch (action) {
      case "addVoter":
        addVoter(workspace, member)
        break
      case "addLearner":
        addLearner(workspace, member)
        break
      case "remove":
        remove(workspace, member)
        break
      case "update":
        break
    }
  }
}

function addVoter(workspace: Workspace, id: MemberId): void {
  if (!isMember(workspace, id)) workspace.joined.add(id)
  workspace.learners.delete(id)
  workspace.learnersNext.delete(id)
  workspace.voters.add(id)
}

/**
 * Adds a learner. If the member is still an outgoing voter, it waits in `learnersNext` until the joint
 * configuration ends.
 */
function addLearner(workspace: Workspace, id: MemberId): void {
  if (workspace.learners.has(id)) return
  if (!isMember(workspace, id)) workspace.joined.add(id)
  workspace.voters.delete(id)
  if (workspace.votersOutgoing.has(id)) workspace.learnersNext.add(id)
  else workspace.learners.add(id)
}

function remove(workspace: Workspace, id: MemberId): void {
  workspace.voters.delete(id)
  workspace.learners.delete(id)
  workspace.learnersNext.delete(id)
  if (!workspace.votersOutgoing.has(id)) workspace.joined.delete(id)
}

const isMember = (workspace: Workspace, id: MemberId): boolean =>
  workspace.voters.has(id) || workspace.votersOutgoing.has(id) || workspace.learners.has(id)

const formatVersion = 1
const transitions: ReadonlyArray<Transition> = ["auto", "implicit", "explicit"]
const actions: ReadonlyArray<Step["action"]> = ["addVoter", "addLearner", "remove", "update"]
const headerBytes = 4
const stepBytes = 9

/**
 * Encodes the data of a `membership` entry. Integers are big-endian, and numbers in parentheses are sizes in
 * bytes:
 * `version(1) ‖ transition(1) ‖ count(2) ‖ count × (action(1) ‖ member(8)) ‖ context`.
 *
 * The change that ends a joint configuration ({@link leaving}) is encoded as empty data, so that the limit on
 * uncommitted data never prevents the group from leaving a joint configuration.
 */
export function encode(change: MembershipChange): Uint8Array {
  const { context, steps, transition } = change
  if (isLeaving(change) && context.length === 0) return new Uint8Array(0)
  const bytes = new Uint8Array(headerBytes + stepBytes * steps.length + context.length)
  const view = new DataView(bytes.buffer)
  view.setUint8(0, formatVersion)
  view.setUint8(1, transitions.indexOf(transition))
  view.setUint16(2, steps.length)
  steps.forEach(({ action, member }, position) => {
    const offset = headerBytes + stepBytes * position
    view.setUint8(offset, actions.indexOf(action))
    view.setBigUint64(offset + 1, BigInt(member))
  })
  bytes.set(context, headerBytes + stepBytes * steps.length)
  return bytes
}

/**
 * Returns `undefined` if the bytes are not a valid change. Empty input decodes to {@link leaving}, and is the
 * only valid encoding of `leaving`.
 */
export function decode(bytes: Uint8Array): MembershipChange | undefined {
  if (bytes.length === 0) return leaving
  if (bytes.length < headerBytes) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const transition = transitions[view.getUint8(1)]
  const count = view.getUint16(2)
  const contextFrom = headerBytes + stepBytes * count
  if (view.getUint8(0) !== formatVersion || transition === undefined) return undefined
  if (bytes.length < contextFrom) return undefined
  const steps: Array<Step> = []
  for (let offset = headerBytes; offset < contextFrom; offset += stepBytes) {
    const action = actions[view.getUint8(offset)]
    const member = Number(view.getBigUint64(offset + 1))
    if (action === undefined || !Number.isSafeInteger(member)) return undefined
    steps.push({ action, member: member as MemberId })
  }
  const change = { transition, steps, context: bytes.slice(contextFrom) }
  return isLeaving(change) && change.context.length === 0 ? undefined : change
}
