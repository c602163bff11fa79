/**
 * Seals the bodies of log entries. Before this node may seal with the active raft DEK, it must register in
 * the log as a writer of that key (SPEC §6, §10).
 *
 * A registration is valid until the node closes its data directory. The node may seal only after its current
 * registration is applied. A node that is not allowed to seal must not become the leader.
 * Proof: `test/layers/replication/engine/RaftEngine.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as RaftEnvelope from "../../../domain/encryption/RaftEnvelope.ts"
import * as Registration from "../../../domain/encryption/Registration.ts"
import * as RequiredKey from "../../../domain/encryption/RequiredKey.ts"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import * as WriterRegistry from "../../../domain/encryption/WriterRegistry.ts"
import type { KeyId, LocalEpoch } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { RenouncedReason } from "../../../domain/replication/engine/Candidacy.ts"
import { NodeStopped, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import type { Leadership } from "../../../domain/replication/engine/Leadership.ts"
import type { RegistrationOutcome } from "../../../domain/replication/engine/Outcome.ts"
import type { ProposalEvent } from "../../../domain/replication/engine/PendingProposals.ts"
import * as ProposalEnvelope from "../../../domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import type * as Position from "../../../domain/replication/raft/Position.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"
import type { Boot } from "../../../services/node/Boot.ts"
import type { Applier } from "../../../services/replication/Applier.ts"
import type { RegisterWriterFailure } from "../../../services/replication/RaftEngine.ts"

export interface Parts {
  readonly raft: Raft
  readonly applier: Applier["Service"]
  readonly opening: Boot["Service"]
  readonly keystore: Keystore["Service"]
  readonly telemetry: Telemetry["Service"]
  readonly leadership: Leadership
}

export class EntrySealer {
  private readonly parts: Parts
  /** Why the cluster refused to register this node as a writer. A refusal lasts until the node restarts. */
  private refusedFor: RenouncedReason | undefined = undefined
  /**
   * The last result of `judgeCandidacy`: which DEK it checked, and whether this node's local epoch (a restart
   * counter) has reached its limit for that DEK.
   */
  private judged: { readonly keyId: KeyId | 0; readonly isExhausted: boolean } = {
    keyId: 0,
    isExhausted: false
  }
  /**
   * The last result of `isKeyWorn`, with its inputs. This cache avoids scanning all writers in every round.
   */
  private worn:
    | {
        readonly registry: WriterRegistry.WriterRegistry
        readonly keyId: KeyId
        readonly isWorn: boolean
      }
    | undefined = undefined

  constructor(parts: Parts) {
    this.parts = parts
  }

  /** Why this node does not campaign, or `undefined` if the node is allowed to campaign. */
  get renounced(): RenouncedReason | undefined {
    return this.refusedFor ?? (this.judged.isExhausted ? "LocalEpochExhausted" : undefined)
  }

  /** Whether this node has registered, since it started, to seal entries with the active raft DEK. */
  get isRegistered(): boolean {
    return this.registeredEpoch() !== undefined
  }

  /** Whether this node's own epoch for the active raft DEK is past the mark for a rotation. */
  get isEpochWorn(): boolean {
    const { applier, opening } = this.parts
    return opening.newestEpoch(applier.sidecar.active.raft).epoch > Limits.epochRotationMark
  }

  /** Returns the active raft DEK if this leader needs to start a registration for that DEK. */
  keyToRegister(): KeyId | undefined {
    const keyId = this.parts.applier.sidecar.active.raft
    if (keyId === 0 || this.isRegistered) return undefined
    return this.parts.leadership.startsRegistration(keyId) ? keyId : undefined
  }

  /**
   * Whether the active raft DEK must be rotated, because a writer's restart counter is near its limit
   * (SPEC §6).
   */
  isKeyWorn(): boolean {
    const { registry, sidecar } = this.parts.applier
    const keyId = sidecar.active.raft
    if (this.worn?.registry !== registry || this.worn.keyId !== keyId) {
      const isWorn = keyId !== 0 && WriterRegistry.needsRotation(registry, keyId)
      this.worn = { registry, keyId, isWorn }
    }
    return this.worn.isWorn
  }

  /**
   * Appends this node's writer registration (SPEC §6). The entry is plaintext, and is appended even while a
   * cutover pauses writes.
   */
  register(keyId: KeyId, epoch: LocalEpoch): void {
    const { incarnation, nodeName, openingId } = this.parts.opening
    const data = Registration.encode({ keyId, nodeName, incarnation, epoch, openingId })
    const proposed = this.parts.raft.propose([{ kind: "registration", data }])
    if (proposed._tag !== "Appended") this.parts.leadership.registrationRefused()
  }

  /**
   * Encodes a log entry that assigns a writer id to another node. The id alone does not let that node seal
   * entries: the node must first register its own local epoch.
   */
  registrationOf({ incarnation, nodeName }: WriterIdentity): Uint8Array {
    const { applier, opening } = this.parts
    const keyId = applier.sidecar.active.raft
    const epoch = 0 as LocalEpoch
    return Registration.encode({
      keyId,
      nodeName,
      incarnation,
      epoch,
      openingId: opening.openingId
    })
  }

  /**
   * Decides whether this node may campaign. If the node has used up its local epochs for the active raft DEK,
   * it must not become the leader until another DEK is active (SPEC §6). The engine calls this at start-up
   * and after each round.
   */
  judgeCandidacy(): void {
    const { applier, opening, raft, telemetry } = this.parts
    const keyId = applier.sidecar.active.raft
    if (keyId === this.judged.keyId) return
    const { epoch } = opening.newestEpoch(keyId)
    const isExhausted = epoch >= Limits.localEpochMax && opening.currentEpoch(keyId) === undefined
    if (isExhausted && this.mustReplayAlone()) return
    const { renounced: before } = this
    this.judged = { keyId, isExhausted }
    if (this.renounced === before) return
    if (isExhausted) return this.renounce("LocalEpochExhausted")
    raft.resumeCandidacy()
    telemetry.report({ _tag: "CandidacyResumed", keyId })
  }

  /**
   * Handles an applied writer registration. Ignores the registration unless it comes from the current run of
   * this node. The cluster refuses a registration if the node's disk is an old copy or a clone, or if no
   * writer id is left. After a refusal, the node stays a follower until it restarts.
   */
  registrationApplied({ data, term }: Entry, outcome: RegistrationOutcome): void {
    const { leadership, opening } = this.parts
    if (!Registration.isOf(data, opening)) return
    if (outcome._tag === "LocalEpochRollback" || outcome._tag === "WriterIdsExhausted") {
      if (this.refusedFor === undefined) this.renounce(outcome._tag)
      this.refusedFor ??= outcome._tag
      return
    }
    if (!leadership.isLeader || leadership.term !== term) return
    const localEpoch = this.registeredEpoch()
    if (localEpoch === undefined) return
    const keyId = this.parts.applier.sidecar.active.raft
    this.parts.telemetry.report({ _tag: "Registered", keyId, localEpoch })
  }

  /** A sole voter must lead to apply the rest of its log, which may hold the rotation of the active DEK. */
  private mustReplayAlone(): boolean {
    const { id, lastIndex, membership } = this.parts.raft.status()
    return Membership.isAlone(membership, id) && this.parts.applier.position.index < lastIndex
  }

  private renounce(reason: RenouncedReason): void {
    this.parts.raft.renounceCandidacy()
    this.parts.telemetry.report({ _tag: "CandidacyRenounced", reason })
  }

  /** Builds the data of a sealed log entry. The encrypted `body` is written directly into the result. */
  sealed(
    { body, proposalId }: ProposalEnvelope.ProposalEnvelope,
    { index, term }: Position.Position
  ): Uint8Array {
    invariant(this.isRegistered, "nothing is sealed before the registration is applied")
    const { applier, keystore, opening } = this.parts
    const { groupId } = opening
    const key = RequiredKey.get(keystore.get, applier.sidecar.active.raft, groupId)
    this.parts.telemetry.counters.seals.raft += 1
    const data = ProposalEnvelope.allocate(proposalId, body.length + RaftEnvelope.overheadBytes)
    RaftEnvelope.sealInto(data, ProposalEnvelope.headerBytes, { key, groupId, term, index }, body)
    return data
  }

  /**
   * Returns this node's local epoch for the active raft DEK. Returns `undefined` until the log entry that
   * registers this epoch is applied.
   */
  private registeredEpoch(): LocalEpoch | undefined {
    const { applier, opening } = this.parts
    const keyId = applier.sidecar.active.raft
    const epoch = opening.currentEpoch(keyId)
    if (keyId === 0 || epoch === undefined) return undefined
    const writerId = WriterRegistry.writerIdOf(applier.registry, opening)
    if (writerId === undefined) return undefined
    const row = WriterRegistry.rowOf(applier.registry, { keyId, writerId })
    const isRegistered = row?.lastEpoch === epoch && row.openingId === opening.openingId
    return isRegistered ? epoch : undefined
  }
}

/** Converts the outcome of a proposed registration into the caller's answer. A retry is always safe. */
export function registrationAnswer(
  event: ProposalEvent
): Effect.Effect<RegistrationOutcome, RegisterWriterFailure> {
  if (event._tag === "Stopped") return Effect.fail(new NodeStopped({ reason: event.reason }))
  if (event._tag !== "Applied") return Effect.fail(new NotLeader({ leader: undefined }))
  invariant(event.outcome._tag === "Registration", "a registration has a Registration outcome")
  return Effect.succeed(event.outcome.outcome)
}
