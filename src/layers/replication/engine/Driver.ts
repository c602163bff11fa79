/**
 * The synchronous half of the engine: passes each input to the Raft core, and answers the waiting callers.
 *
 * All work per entry, message and proposal happens here, without Effect. `Round` calls the driver in a loop.
 * Every proposal must pass the append guard. A proposer gets its result only after its entry is applied.
 * A message from another member must never make the core throw.
 * Proof: `test/layers/replication/engine/RaftEngine.test.ts`, `test/simulation/Simulation.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import * as Command from "../../../domain/encryption/Command.ts"
import { CutoverInFlight } from "../../../domain/encryption/Errors.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import type { KeyId, LogIndex, MemberId, ProposalId, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { AppendGuard } from "../../../domain/replication/engine/AppendGuard.ts"
import { DiskWait } from "../../../domain/replication/engine/DiskWait.ts"
import { ElectionPatience } from "../../../domain/replication/engine/ElectionPatience.ts"
import { EntryTimelines } from "../../../domain/replication/engine/EntryTimelines.ts"
import {
  LeaderNotReady,
  MembershipChangeRefused,
  NodeStopped,
  NotLeader,
  TooManyProposals,
  TransferFailed
} from "../../../domain/replication/engine/Errors.ts"
import { Leadership } from "../../../domain/replication/engine/Leadership.ts"
import type { AppliedOutcome } from "../../../domain/replication/engine/Outcome.ts"
import {
  PendingProposals,
  type ProposalEvent
} from "../../../domain/replication/engine/PendingProposals.ts"
import { PendingReads } from "../../../domain/replication/engine/PendingReads.ts"
import { PendingTransfer } from "../../../domain/replication/engine/PendingTransfer.ts"
import * as ProposalEnvelope from "../../../domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import * as MembershipChange from "../../../domain/replication/raft/MembershipChange.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { Draft, Rejected } from "../../../domain/replication/raft/Proposing.ts"
import type { Ready } from "../../../domain/replication/raft/Ready.ts"
import { isLeftToCopies, type Resealing } from "../../../domain/storage/RewriteRecord.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import type { NodeSettings } from "../../../services/node/NodeConfig.ts"
import type { Applier } from "../../../services/replication/Applier.ts"
import type {
  Intake,
  Proposal,
  ProposedEntry,
  ProposeRejection
} from "../../../services/replication/RaftEngine.ts"
import { EntrySealer, registrationAnswer, type Parts as WriterParts } from "./EntrySealer.ts"
import type { AppendResume, Input, SealingResume, TransferResume } from "./Input.ts"
import { changeAnswer, type Parts as MembersParts, RaftEngineMembers } from "./Members.ts"
import { RaftEngineReceived } from "./PeerMessageFilter.ts"
import type { RollbackGuard } from "./RollbackGuard.ts"
import type { Received } from "./SnapshotInstall.ts"

export interface Parts extends Omit<WriterParts, "leadership">, MembersParts {
  readonly barrier: QuiescenceBarrier["Service"]
  readonly rollback: RollbackGuard
  readonly settings: Pick<
    NodeSettings,
    "electionTicks" | "inboxCountMax" | "readTimeoutMillis" | "receivedBytesMax" | "tickMillis"
  >
  /** Chosen at random, so that the node uses different proposal ids each time it starts. */
  readonly firstProposalId: ProposalId
  readonly firstReadId: bigint
}

export class Driver {
  readonly guard: AppendGuard
  readonly leadership = new Leadership()
  readonly timelines = new EntryTimelines()
  readonly writer: EntrySealer
  readonly members: RaftEngineMembers
  readonly received: RaftEngineReceived
  readonly reads: PendingReads
  readonly diskWait: DiskWait
  readonly patience: ElectionPatience
  private readonly parts: Parts
  private readonly pending = new PendingProposals()
  private readonly transfer = new PendingTransfer()
  /** Proposals appended in this round that are not durable yet. */
  private appended: Array<AppendedProposal> = []
  private awaitingSealing: Array<SealingResume> = []
  /** Snapshots that arrived in this round. */
  private arrived: Array<SnapshotArrived> = []
  private nextProposalId: ProposalId
  private readonly encryption: EncryptionReport
  private stopReason: string | undefined = undefined
  private hasTicked = false

  constructor(parts: Parts) {
    const { applier, settings } = parts
    this.parts = parts
    this.writer = new EntrySealer({ ...parts, leadership: this.leadership })
    this.members = new RaftEngineMembers(parts)
    this.nextProposalId = parts.firstProposalId
    this.encryption = new EncryptionReport(parts.telemetry, applier)
    this.guard = new AppendGuard({ isCutOver: applier.sidecar.raftEnvelopeCutoverIndex !== 0 })
    this.received = new RaftEngineReceived(parts)
    this.diskWait = new DiskWait(settings.tickMillis)
    this.patience = new ElectionPatience(settings.tickMillis)
    this.reads = new PendingReads({
      firstRequestId: parts.firstReadId,
      countMax: settings.inboxCountMax,
      confirmTicksMax: settings.electionTicks,
      applyTicksMax: 1 + Math.ceil(settings.readTimeoutMillis / settings.tickMillis)
    })
  }

  get isStopped(): boolean {
    return this.stopReason !== undefined
  }

  intake(): Intake {
    if (this.stopReason !== undefined) {
      return { _tag: "Shut", reason: new NodeStopped({ reason: this.stopReason }) }
    }
    const { leftBehind } = this.diskWait
    if (leftBehind !== undefined)
      return { _tag: "Shut", reason: new NotLeader({ leader: leftBehind.leader }) }
    if (!this.leadership.isLeader) return { _tag: "Shut", reason: this.leadership.notLeader() }
    if (!this.leadership.isReady) {
      return { _tag: "Shut", reason: new LeaderNotReady({ awaits: "noop" }) }
    }
    return { _tag: "Open", term: this.leadership.term }
  }

  /** Handles one input. Each handler stores `resume` last, so an exception cannot cause two answers. */
  accept(input: Input): void {
    switch (input._tag) {
      case "Tick":
        return this.tick()
      case "Wake":
        return
      case "Receive":
        return this.received.step(input.message)
      case "Unreachable":
        if (input.peer === this.leadership.leader) this.patience.lostLeader()
        return this.parts.raft.reportUnreachable(input.peer)
      case "SnapshotEnded":
        return this.parts.raft.reportSnapshot(input.peer, input.outcome)
      case "SnapshotArrived":
        return this.snapshotArrived(input)
      case "Propose":
        return this.propose(input.proposal, input.resume)
      case "ChangeMembership":
        return this.changeMembership(input)
      case "RegisterWriter":
        return this.registerWriter(input)
      case "Transfer":
        return this.transferLeadership(input.to, input.resume)
      case "Read":
        return this.reads.ask((answer) => input.resume(Effect.fromResult(answer)))
      case "AwaitSealing":
        this.awaitingSealing.push(input.resume)
        return
    }
  }

  /** Called after a round has accepted all its inputs. The waiting reads then share one read index. */
  accepted(): void {
    this.hasTicked = false
    this.observe()
    if (this.reads.isAsked) this.askReadIndex()
    if (this.awaitingSealing.length > 0) this.releaseSealing()
  }

  /** Called when the entries in `ready` are durable. Their proposers can now send the next batch. */
  persisted(ready: Ready): void {
    this.guard.appended(ready.entries)
    const appended = this.appended
    this.appended = []
    for (const { positions, resume } of appended) resume(Effect.succeed(positions[0]!))
    for (const { index, requestId } of ready.readStates) this.reads.confirmed(requestId, index)
  }

  /** Answers an applied entry's proposer without waiting to flush the state: the log entry is durable. */
  answer(entry: Entry, outcome: AppliedOutcome): void {
    this.guard.applied(entry.index, { isCutOver: this.isCutOver() })
    if (entry.kind === "noop") {
      this.leadership.noopApplied(entry.term, { mustRotate: this.writer.isEpochWorn })
    }
    if (outcome._tag === "Registration") this.writer.registrationApplied(entry, outcome.outcome)
    this.members.applied(entry, outcome)
    const id = entry.kind === "normal" ? ProposalEnvelope.proposalIdOf(entry.data) : undefined
    this.pending.applied(entry, id, outcome)
  }

  /** Whether the commit index has reached `index`. If so, this node needs no snapshot at that index. */
  holds(index: LogIndex): boolean {
    return index <= this.parts.raft.status().commit
  }

  /** Returns the content of the snapshot that the core accepted in this round. */
  arrivedAt(index: LogIndex): Received | undefined {
    return this.arrived.find(({ received }) => received.of.ceiling === index)?.received
  }

  /** Called after a snapshot has replaced the state and the whole log. */
  installed(index: LogIndex): void {
    this.guard.applied(index, { isCutOver: this.isCutOver() })
    this.guard.truncated(Position.after(index))
    this.pending.covered(index)
    this.members.replaced()
    this.parts.telemetry.report({ _tag: "SnapshotInstalled", index })
  }

  /** Ends a round: reports what changed, and answers the callers that waited for the round to end. */
  finished(): void {
    this.members.settle()
    this.observe()
    this.encryption.applied(this.parts.applier)
    if (this.awaitingSealing.length > 0) this.releaseSealing()
    this.reads.applied(this.parts.applier.position.index)
    const arrived = this.arrived
    this.arrived = []
    for (const { resume } of arrived) resume(Effect.void)
  }

  /** Returns the raft DEK if this leader should rotate it now. No rotation starts during a cutover. */
  keyToRotate(): KeyId | undefined {
    const { applier, barrier } = this.parts
    if (!this.writer.isKeyWorn() || !this.writer.isRegistered) return undefined
    const isInCutover = barrier.state().isClosed || this.guard.markerCounts !== this.isCutOver()
    const keyId = applier.sidecar.active.raft
    if (!isInCutover) return this.leadership.startsRotation(keyId) ? keyId : undefined
    this.leadership.rotationEnded(this.leadership.term)
    return undefined
  }

  /** Proposes the rotation that `keyToRotate` has asked for in this round, even if the intake is shut. */
  rotate(body: Uint8Array): void {
    const { term } = this.leadership
    let isAnswered = false
    const resume = () => {
      isAnswered = true
    }
    const onEvent = () => this.leadership.rotationEnded(term)
    this.appendProposal({ body, term, toBeSealed: this.isCutOver(), onEvent }, resume)
    // A rejection calls `resume` at once. An accepted proposal calls it later, when the entry is on disk.
    if (isAnswered) this.leadership.rotationRefused()
  }

  /** Fails every waiting caller with `NodeStopped`. Nothing is applied or answered after this. */
  stop(reason: string): void {
    this.stopReason = reason
    const stopped = Effect.fail(new NodeStopped({ reason }))
    const { appended, awaitingSealing } = this
    this.appended = []
    this.awaitingSealing = []
    // The entries in `appended` are not on disk yet, so their proposers must get a `NodeStopped` error, not a
    // `Stopped` event. Remove these proposers from `pending` before `pending.stopped` sends that event.
    for (const position of appended.flatMap(({ positions }) => positions))
      this.pending.forget(position)
    this.pending.stopped(reason)
    for (const { resume } of appended) resume(stopped)
    this.reads.stopped(reason)
    this.diskWait.stopped()
    this.transfer.stopped(reason)
    for (const resume of awaitingSealing) resume(stopped)
    for (const { resume } of this.arrived) resume(stopped)
    this.arrived = []
  }

  /** Answers an input with `NodeStopped`, because the engine stopped before accepting the input. */
  refuse(input: Input): void {
    const stopped = Effect.fail(new NodeStopped({ reason: this.stopReason ?? "shut down" }))
    if ("resume" in input) input.resume(stopped)
  }

  /**
   * Ticks that piled up during the previous round count as one for whatever awaits an answer. This node's
   * messages have not left in that time, or their answers still wait in the inbox.
   */
  private tick(): void {
    const { raft } = this.parts
    this.leadership.tick()
    if (this.hasTicked) return
    this.hasTicked = true
    if (this.patience.tick() || raft.standing().role === "Leader") raft.tick()
    this.reads.tick((requestId) => raft.readIndex(requestId))
    this.transfer.tick()
  }

  /** Passes a snapshot to the core, which may ignore it. The caller is answered when the round ends. */
  private snapshotArrived(arrived: SnapshotArrived): void {
    if (!this.received.isRolledBack && this.parts.raft.problemOf(arrived.message) === undefined) {
      this.parts.raft.step(arrived.message)
    }
    this.arrived.push(arrived)
  }

  private isCutOver(): boolean {
    return this.parts.applier.sidecar.raftEnvelopeCutoverIndex !== 0
  }

  private propose(proposal: Proposal, resume: AppendResume): void {
    const rejection = this.rejectionOf(proposal)
    if (rejection !== undefined) return resume(Effect.fail(rejection))
    const entries = proposal.onTurn?.()
    if (entries === undefined) return this.appendProposal(proposal, resume)
    const [first, ...following] = entries
    if (first === undefined) return resume(Effect.fail(this.leadership.notLeader()))
    this.appendProposal({ ...proposal, ...first, following }, resume)
  }

  private appendProposal(proposal: Proposal, resume: AppendResume): void {
    const { following = [], term, toBeSealed } = proposal
    const entries = [proposal, ...following]
    // The guard has judged the proposal as a whole, so it could not stop plaintext behind such a marker.
    invariant(
      following.length === 0 || !entries.some(({ body }) => Command.isEnableRaftEnvelope(body)),
      "a cutover marker is proposed alone"
    )
    const positions = this.append(entries.map((entry) => this.draftOf(entry, toBeSealed)))
    if ("_tag" in positions) return resume(Effect.fail(this.refusalOf(positions)))
    for (const [offset, position] of positions.entries()) {
      const { body, timeline } = entries[offset]!
      invariant(position.term === term, "a proposal is appended in the expected term")
      this.parts.telemetry.counters.entriesAppended += 1
      if (!toBeSealed) this.guard.proposed(position.index, body)
      this.timelines.appended(position, timeline)
    }
    this.appended.push({ positions, resume })
  }

  private draftOf({ body, onEvent }: ProposedEntry, toBeSealed: boolean): AwaitedDraft {
    const proposalId = this.nextProposalId
    this.nextProposalId = BigInt.asUintN(64, proposalId + 1n)
    const data = (position: Position.Position) =>
      toBeSealed
        ? this.writer.sealed({ proposalId, body }, position)
        : ProposalEnvelope.encode({ proposalId, body })
    return { kind: "normal", data, proposalId, waiting: () => onEvent }
  }

  /** Appends all entries in order, or none. */
  private append(drafts: ReadonlyArray<AwaitedDraft>): ReadonlyArray<Position.Position> | Rejected {
    const proposed = this.parts.raft.propose(drafts)
    if (proposed._tag !== "Appended") return proposed
    const { from, term } = proposed
    return drafts.map(({ proposalId, waiting }, offset) => {
      const index = Position.plus(from, offset)
      this.pending.appended(index, { term, proposalId, onEvent: waiting(index) })
      return { index, term }
    })
  }

  /** Returns why the proposal is rejected, if it is. The checks follow the order of SPEC §9, §10, §13. */
  private rejectionOf({ term, toBeSealed }: Proposal): ProposeRejection | undefined {
    const refusal = this.refusalIn(term)
    if (refusal !== undefined) return refusal
    if (!this.guard.letsIn({ toBeSealed })) return new CutoverInFlight({})
    const maySeal = !toBeSealed || this.writer.isRegistered
    return maySeal ? undefined : new LeaderNotReady({ awaits: "registration" })
  }

  /** Returns the reason to refuse a request, if any. A `term` other than the current term is refused. */
  private refusalIn(term: Term | undefined): Shut["reason"] | undefined {
    const intake = this.intake()
    if (intake._tag === "Shut") return intake.reason
    return term === undefined || intake.term === term ? undefined : this.leadership.notLeader()
  }

  /** Converts the core's rejection to an error. A leader that is stepping down reports `NotLeader`. */
  private refusalOf(rejected: Rejected): NotLeader | TooManyProposals {
    if (rejected._tag !== "UncommittedTooLarge") return this.leadership.notLeader()
    const { uncommittedBytes: pendingBytes } = rejected
    return new TooManyProposals({ pendingCount: this.pending.count, pendingBytes })
  }

  /** The caller is answered when the change is applied, or when this node stops leading in this term. */
  private changeMembership({ change, resume, term }: ChangeMembership): void {
    const refusal = this.refusalIn(term)
    if (refusal !== undefined) return resume(Effect.fail(refusal))
    const data = MembershipChange.encode(change)
    const appended = this.append([
      {
        kind: "membership",
        data,
        waiting: (index) => (event) => resume(changeAnswer(index, event))
      }
    ])
    if (!("_tag" in appended)) return
    if (appended._tag !== "MembershipChangeRefused") {
      return resume(Effect.fail(this.refusalOf(appended)))
    }
    resume(Effect.fail(new MembershipChangeRefused({ reason: appended.reason })))
  }

  /** Registers another node as a writer. Answers when the entry is applied or the term ends. */
  private registerWriter({ resume, term, writer }: RegisterWriter): void {
    const refusal = this.refusalIn(term)
    if (refusal !== undefined) return resume(Effect.fail(refusal))
    const data = this.writer.registrationOf(writer)
    const appended = this.append([
      { kind: "registration", data, waiting: () => (event) => resume(registrationAnswer(event)) }
    ])
    if ("_tag" in appended) resume(Effect.fail(this.refusalOf(appended)))
  }

  private transferLeadership(to: MemberId, resume: TransferResume): void {
    if (this.parts.raft.standing().role === "Leader") this.beginTransfer(to, resume)
    else resume(Effect.fail(this.leadership.notLeader()))
  }

  /**
   * Transfers the leadership on request: one transfer at a time, with a time limit (SPEC §13).
   * Call this only on the leader. Proof: `test/layers/replication/engine/RaftEngineCluster.test.ts`.
   */
  private beginTransfer(to: MemberId, resume: TransferResume): void {
    const { raft, settings } = this.parts
    const fail = (reason: TransferFailed["reason"]) =>
      resume(Effect.fail(new TransferFailed({ to, reason })))
    const { id, membership } = raft.status()
    if (to === id) return resume(Effect.void)
    if (!Membership.isVoter(membership, to)) return fail("notAVoter")
    if (this.transfer.isPending) return fail("inProgress")
    const answer = (result: Result.Result<void, TransferFailed | NodeStopped>) =>
      resume(Effect.fromResult(result))
    // The successor may have to finish a write, store the remaining entries, and then store its new term.
    const extraTicks = Math.floor((3 * this.diskWait.writeMillis) / settings.tickMillis)
    raft.transferLeadership(to, extraTicks)
    this.transfer.begin(to, { ticksMax: settings.electionTicks + extraTicks, answer })
  }

  private observe(): void {
    const { leader, role, term } = this.parts.raft.standing()
    const { isLeader: wasLeader, leader: leaderBefore, term: termBefore } = this.leadership
    const isRequested = this.transfer.isPending
    const endedTerm = this.leadership.observe({ term, isLeader: role === "Leader", leader })
    this.patience.observe(term, leader !== undefined)
    if (leader !== leaderBefore || term !== termBefore) this.reads.leaderChanged()
    if (role !== "Leader") this.transfer.leaderIs(leader)
    if (endedTerm !== undefined) {
      const event = { _tag: "LeadershipLost", term: endedTerm, leader } as const
      this.parts.telemetry.report(isRequested ? { ...event, isRequested } : event)
    }
    if (this.leadership.isLeader && (!wasLeader || endedTerm !== undefined)) {
      this.parts.telemetry.counters.leadershipsGained += 1
      this.parts.telemetry.report({ _tag: "LeadershipGained", term })
    }
    this.parts.barrier.enterTerm(term)
    if (endedTerm === undefined) return
    // Move the barrier past `endedTerm`, so that it stops waiting for that term's proposals. The call above
    // is not enough, because a leader can step down while Raft's term stays the same.
    this.parts.barrier.enterTerm(Position.nextTerm(endedTerm))
    this.pending.termLeft(endedTerm)
    const notLeader = Effect.fail(this.leadership.notLeader())
    for (const resume of this.awaitingSealing) resume(notLeader)
    this.awaitingSealing = []
  }

  /**
   * Requests a read index for the waiting reads. A follower gets the index from the leader. A new leader
   * refuses reads until it has applied its no-op entry, because its commit index may be out of date. This
   * rule also holds for a sole voter.
   */
  private askReadIndex(): void {
    const intake = this.intake()
    const isRefused = intake._tag === "Shut" && intake.reason._tag !== "NotLeader"
    if (isRefused) this.reads.refuse(intake.reason)
    else this.reads.request((requestId) => this.parts.raft.readIndex(requestId))
  }

  private releaseSealing(): void {
    const intake = this.intake()
    const isShut = intake._tag === "Shut" && intake.reason._tag !== "LeaderNotReady"
    if (!isShut && !this.writer.isRegistered) return
    const answer = isShut ? Effect.fail(intake.reason as NotLeader | NodeStopped) : Effect.void
    for (const resume of this.awaitingSealing) resume(answer)
    this.awaitingSealing = []
  }
}

interface AwaitedDraft extends Draft {
  readonly proposalId?: ProposalId
  /** Returns the callback that gets the entry's outcome. */
  readonly waiting: (index: LogIndex) => (event: ProposalEvent) => void
}

interface AppendedProposal {
  readonly positions: ReadonlyArray<Position.Position>
  readonly resume: AppendResume
}

type ChangeMembership = Extract<Input, { readonly _tag: "ChangeMembership" }>
type RegisterWriter = Extract<Input, { readonly _tag: "RegisterWriter" }>
type Shut = Extract<Intake, { readonly _tag: "Shut" }>
type SnapshotArrived = Extract<Input, { readonly _tag: "SnapshotArrived" }>

type EncryptionState = Pick<Applier["Service"], "resealing" | "sidecar">

/**
 * On every node, emits an event when the replicated encryption state changes. The events are a new phase, a
 * new active DEK, and the end of a rewrite.
 *
 * Each event is emitted once, and only after its change is applied. Proof:
 * `test/layers/base/telemetry/NodeEvents.test.ts`.
 */
class EncryptionReport {
  private readonly telemetry: Telemetry["Service"]
  private before: SidecarState.SidecarState
  private rewrite: Resealing | undefined

  constructor(telemetry: Telemetry["Service"], initial: EncryptionState) {
    this.telemetry = telemetry
    this.before = initial.sidecar
    this.rewrite = initial.resealing
  }

  /** Called at the end of each round. */
  applied({ resealing, sidecar }: EncryptionState): void {
    if (resealing !== this.rewrite) this.rewritten(resealing)
    const { before } = this
    if (sidecar === before) return
    this.before = sidecar
    const phase = SidecarState.phase(sidecar)
    if (phase !== SidecarState.phase(before) && phase !== 0) {
      const index = phase === 1 ? sidecar.storageEnvelopeIndex : sidecar.raftEnvelopeCutoverIndex
      this.telemetry.report({ _tag: "PhaseEntered", phase, index })
    }
    for (const purpose of ["storage", "raft"] as const) {
      const keyId = sidecar.active[purpose]
      const isRotated = before.active[purpose] !== 0 && before.active[purpose] !== keyId
      const index = SidecarState.keyOf(sidecar, keyId)?.createdIndex
      if (isRotated && index !== undefined) {
        this.telemetry.report({ _tag: "DekRotated", purpose, keyId, index })
      }
    }
  }

  private rewritten(rewrite: Resealing | undefined): void {
    const endedBefore = this.rewrite?.endedIndex ?? 0
    this.rewrite = rewrite
    if (rewrite === undefined || rewrite.endedIndex <= endedBefore) return
    const { endedIndex: index, keyId, seenCount } = rewrite
    // The scrub reports the end of such a rewrite.
    if (isLeftToCopies(rewrite)) return
    this.telemetry.report({ _tag: "RewriteEnded", keyId, index, seenCount })
  }
}
