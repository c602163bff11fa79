/**
 * The checks that a cutover must pass before it changes anything. They run in the order of SPEC §12.
 *
 * The checks run twice. After the first round, `CapabilityGate` verifies that every member supports
 * encryption. The cluster can change during that time, so a second round runs just before writes are paused.
 *
 * A cutover is refused if another cutover is in progress. It is also refused if the term or the raft DEK has
 * changed between the two rounds.
 * Proof: `test/domain/encryption/cutover/Preflight.test.ts`.
 */

import type { KeyId, LogIndex, Term } from "../../Ids.ts"
import {
  type LeaderNotReady,
  type NodeStopped,
  NotLeader,
  type SpaceLow
} from "../../replication/engine/Errors.ts"
import {
  CutoverInFlight,
  EncryptionNotBootstrapped,
  RaftDekChanged,
  StorageEnvelopeNotEnabled
} from "../Errors.ts"
import type { SidecarState } from "../SidecarState.ts"
import { type CutoverState, isInFlight } from "./CutoverMachine.ts"

/** The inputs of the checks, all read at the same moment. */
export interface Facts {
  readonly state: CutoverState
  /** Whether the node accepts proposals, and in which term. */
  readonly intake:
    | { readonly _tag: "Open"; readonly term: Term }
    | { readonly _tag: "Shut"; readonly reason: NotLeader | LeaderNotReady | NodeStopped }
  readonly sidecar: SidecarState
  /**
   * True if the cutover is done, or if a cutover marker is in this node's log and waits to be applied
   * (SPEC §10).
   */
  readonly markerCounts: boolean
  /** The error to return if the disk is too full for administration commands (SPEC §8). */
  readonly spaceLow: SpaceLow | undefined
}

/** The checks passed. The cutover marker will be proposed in `term`, for the raft data key `raftKeyId`. */
export interface Ready {
  readonly _tag: "Ready"
  readonly term: Term
  readonly raftKeyId: KeyId
}

export type Refusal =
  | CutoverInFlight
  | NotLeader
  | LeaderNotReady
  | NodeStopped
  | EncryptionNotBootstrapped
  | StorageEnvelopeNotEnabled
  | RaftDekChanged
  | SpaceLow

export type Decision =
  | Ready
  | { readonly _tag: "AlreadyActive"; readonly cutoverIndex: LogIndex }
  | { readonly _tag: "Refused"; readonly refusal: Refusal }

export function decide({ intake, markerCounts, sidecar, spaceLow, state }: Facts): Decision {
  const { active, raftEnvelopeCutoverIndex: cutoverIndex, storageEnvelopeIndex } = sidecar
  if (isInFlight(state)) return refuse(new CutoverInFlight({}))
  if (intake._tag === "Shut") return refuse(intake.reason)
  if (cutoverIndex !== 0) return { _tag: "AlreadyActive", cutoverIndex }
  if (active.raft === 0) return refuse(new EncryptionNotBootstrapped({}))
  if (storageEnvelopeIndex === 0) return refuse(new StorageEnvelopeNotEnabled({}))
  if (markerCounts) return refuse(new CutoverInFlight({}))
  if (spaceLow !== undefined) return refuse(spaceLow)
  return { _tag: "Ready", term: intake.term, raftKeyId: active.raft }
}

/**
 * Repeats the checks after `CapabilityGate` has run. Also refuses the cutover if the term or the raft DEK has
 * changed since the first round of checks.
 */
export function decideAgain(before: Ready, facts: Facts): Decision {
  const decision = decide(facts)
  if (decision._tag !== "Ready") return decision
  const refusal = leadershipRefusal(before, facts.intake)
  if (refusal !== undefined) return refuse(refusal)
  return decision.raftKeyId === before.raftKeyId ? decision : refuse(new RaftDekChanged({}))
}

/**
 * Returns an error if the node has stopped accepting proposals, or its term changed since the first check.
 */
export function leadershipRefusal(
  { term }: Ready,
  intake: Facts["intake"]
): NotLeader | LeaderNotReady | NodeStopped | undefined {
  if (intake._tag === "Shut") return intake.reason
  // A different term means that this node lost the leadership and won it back. Return `NotLeader`, so that
  // the caller retries.
  return intake.term === term ? undefined : new NotLeader({ leader: undefined })
}

const refuse = (refusal: Refusal): Decision => ({ _tag: "Refused", refusal })
