/** Translates a real node's state into the model's terms, and its events into the cutover machine's. */
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import type * as Machine from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import * as RaftEnvelope from "../../src/domain/encryption/RaftEnvelope.ts"
import type { LogIndex } from "../../src/domain/Ids.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import type { Applier } from "../../src/domain/replication/apply/Applier.ts"
import type { ProposalEvent } from "../../src/domain/replication/engine/PendingProposals.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import type { Raft } from "../../src/domain/replication/raft/Raft.ts"
import type { Driver } from "../../src/layers/replication/engine/Driver.ts"
import type { ProposeRejection } from "../../src/services/replication/RaftEngine.ts"
import type { MemoryLog } from "../domain/replication/raft/support/MemoryLog.ts"
import * as Founding from "./CoreFounding.ts"
import type { EntryView } from "./NodeView.ts"

/** Returns the part of a node's view that does not belong to its callers. */
export function engineViewOf(node: {
  readonly raft: Raft
  readonly log: MemoryLog
  readonly applier: Applier
  readonly driver: Driver
  readonly machine: Machine.CutoverState
}) {
  const { applier, driver, log, machine, raft } = node
  const { commit, role, term } = raft.status()
  const { active, raftEnvelopeCutoverIndex } = applier.sidecar
  const base = log.firstIndex() - 1
  const compacted = Array.from({ length: base }, () => Founding.compactedEntry)
  return {
    term,
    leads: role === "Leader",
    log: [...compacted, ...log.all().map(viewOf)],
    base,
    commit,
    applied: applier.position.index,
    key: Founding.modelKey(active.raft),
    cutover: raftEnvelopeCutoverIndex,
    program: programOf(machine),
    isIntakeOpen: driver.intake()._tag === "Open",
    markerCounts: driver.guard.markerCounts
  }
}

function programOf(state: Machine.CutoverState): string {
  switch (state._tag) {
    case "Idle":
      return "idle"
    case "Draining":
      return `draining in ${state.term}`
    case "Appending":
      return `marker proposed in ${state.term}`
    case "Appended":
      return `marker appended at ${state.index} in ${state.term}`
  }
}

/** Decodes an entry as a replica that holds its key would. */
export function viewOf({ data, index, kind, term }: Entry): EntryView {
  if (kind === "noop") return { kind: "Noop", term, key: 0, isSealed: false }
  const body = ProposalEnvelope.bodyOf(data)
  invariant(body !== undefined, "a normal entry is a proposal")
  const place = { keys: Founding.keys, groupId: Founding.groupId, term, index }
  const plaintext = RaftEnvelope.open(place, body)
  const isSealed = Result.isSuccess(plaintext)
  return { ...kindOf(isSealed ? plaintext.success : body), term, isSealed }
}

export function kindOf(body: Uint8Array): Pick<EntryView, "kind" | "key"> {
  const payload = Result.getOrThrow(Payload.decode(body))
  switch (payload._tag) {
    case "Requests":
      return { kind: "User", key: 0 }
    case "Rotate":
      return { kind: "Rotation", key: Founding.modelKey(payload.keyId) }
    case "EnableRaftEnvelope":
      return { kind: "Marker", key: Founding.modelKey(payload.raftKeyId) }
    default:
      invariant(false, `no trace brings ${payload._tag}`)
  }
}

export function rejectionOf(result: Exit.Failure<LogIndex, ProposeRejection>): ProposeRejection {
  const failure = Exit.findErrorOption(result)
  invariant(failure._tag === "Some", "a proposal is refused, and does not die")
  return failure.value
}

export function markerEventOf(event: ProposalEvent): Machine.CutoverEvent {
  if (event._tag !== "Applied") return { _tag: "TermLeft" }
  const { outcome, position } = event
  invariant(outcome._tag === "Encryption", "a marker has the outcome of an encryption command")
  return {
    _tag: "MarkerApplied",
    outcome:
      outcome.outcome._tag === "Applied"
        ? { _tag: "CutOver", cutoverIndex: position.index }
        : { _tag: "Stale" }
  }
}
