/**
 * Applies the log entries that change the members, client access, the data keys or the list of writers
 * (SPEC §6, §15, §18, §21). A writer is a node that encrypts log entries.
 *
 * Proof: `Applier.test.ts`, `test/domain/membership/members/Members.test.ts`.
 */
import * as Result from "effect/Result"
import type { Command } from "../../encryption/Command.ts"
import type { KeyLookup } from "../../encryption/Envelope.ts"
import * as FullRotation from "../../encryption/FullRotation.ts"
import * as Registration from "../../encryption/Registration.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import * as WriterRegistry from "../../encryption/WriterRegistry.ts"
import type { GroupId, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { AccessCommand } from "../../membership/grants/Access.ts"
import * as UsedClusterKeys from "../../membership/grants/UsedClusterKeys.ts"
import * as Level from "../../membership/level/Level.ts"
import { accessAfterRenewal, clusterKeyIdOf } from "../../membership/members/ClusterKeyId.ts"
import * as Founding from "../../membership/members/Founding.ts"
import * as Members from "../../membership/members/Members.ts"
import type { StateTransaction } from "../../storage/StateTransaction.ts"
import * as LeaseTable from "../../store/lease/LeaseTable.ts"
import type { AppliedOutcome } from "../engine/Outcome.ts"
import type { Entry } from "../raft/Entry.ts"
import * as MembershipChange from "../raft/MembershipChange.ts"
import { failed, NeedsKeys } from "./ApplyErrorMapping.ts"
import type { ReplicatedState } from "./ReplicatedState.ts"

export function register(entry: Entry, state: ReplicatedState, groupId: GroupId): AppliedOutcome {
  const registration = Registration.decode(entry.data)
  if (Result.isFailure(registration)) {
    throw failed(entry, groupId, "malformed", registration.failure.message)
  }
  const { keyId } = registration.success
  if (SidecarState.keyOf(state.sidecar, keyId)?.purpose !== "raft") {
    return { _tag: "Registration", outcome: { _tag: "KeyUnknown" } }
  }
  const { outcome, registry } = WriterRegistry.register(state.registry, registration.success)
  state.registry = registry
  return { _tag: "Registration", outcome }
}

export function changeMembership(
  entry: Entry,
  state: ReplicatedState,
  groupId: GroupId
): AppliedOutcome {
  const change = MembershipChange.decode(entry.data)
  if (change === undefined) throw failed(entry, groupId, "malformed", "invalid membership change")
  const { members, outcome } = Members.apply(state.members, change)
  state.members = members
  return { _tag: "Membership", outcome }
}

export function changeAccess(
  command: AccessCommand,
  state: ReplicatedState,
  transaction: StateTransaction
): AppliedOutcome {
  if (command._tag === "ChangeAccess") {
    const next = (state.applied.revision + 1) as Revision
    const { members, outcome } = Members.rightsChanged(state.members, command, next)
    state.members = members
    return { _tag: "Access", outcome }
  }
  const isRenewal = command._tag === "RenewClusterKey"
  const namesDataKey =
    isRenewal ||
    (command._tag === "ClusterKeySeen" && command.keyId !== UsedClusterKeys.certificate)
  if (namesDataKey && SidecarState.keyOf(state.sidecar, command.keyId)?.purpose !== "storage") {
    return { _tag: "Access", outcome: { _tag: "KeyUnknown" } }
  }
  const { level } = state.members
  if (command._tag === "RevokeAccess" && level >= Level.accessStaysClosed) {
    const pin = state.members.access.get(command.name)?.pin
    const ttlMillis = Limits.orphanedLeaseMillis
    if (pin !== undefined) LeaseTable.shorten(transaction, state.groupId, { pin, ttlMillis })
  }
  const { members, outcome } = isRenewal
    ? Members.renewed(state.members, command.keyId)
    : Members.accessed(state.members, command, clusterKeyIdOf(state.members, state.sidecar))
  const replacesKey = isRenewal && command.keyId !== clusterKeyIdOf(state.members, state.sidecar)
  state.members =
    replacesKey && level >= Level.offeredFingerprints
      ? { ...members, access: accessAfterRenewal(state.members, state.sidecar) }
      : members
  return { _tag: "Access", outcome }
}

export function changeRotation(
  command: FullRotation.Command,
  { index }: Entry,
  state: ReplicatedState
): AppliedOutcome {
  const before = state.rotation
  if (state.members.level >= Level.fullRotation)
    state.rotation = FullRotation.apply(before, command, index)
  return { _tag: "Encryption", outcome: { _tag: state.rotation === before ? "Stale" : "Applied" } }
}

/** Applies an encryption command. Throws `NeedsKeys` if it adds data keys that are not unwrapped yet. */
export function changeEncryption(
  command: Command,
  { index, term }: Entry,
  state: ReplicatedState,
  keys: KeyLookup
): AppliedOutcome {
  const at = { index, revision: state.applied.revision }
  const { outcome, state: sidecar } = SidecarState.apply(state.sidecar, command, at)
  if (outcome._tag !== "Applied") return { _tag: "Encryption", outcome }
  const missingKeys = sidecar.keys.filter(({ id }) => keys(id) === undefined)
  if (missingKeys.length > 0) throw new NeedsKeys(missingKeys)
  state.changeSidecar(sidecar)
  // If the cutover happens in the Raft term in which the cluster was founded, the log never held plaintext
  // user data. The flag `isSealedFromStart` records that fact. The flag requires `Level.accessStaysClosed` or
  // higher.
  if (command._tag === "EnableRaftEnvelope" && state.members.level >= Level.accessStaysClosed) {
    state.members = { ...state.members, isSealedFromStart: term === Founding.term }
  }
  if (command._tag === "Bootstrap") {
    for (const writer of command.writers) {
      state.registry = WriterRegistry.allocate(state.registry, writer).registry
    }
  }
  return { _tag: "Encryption", outcome }
}
