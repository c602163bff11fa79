/**
 * One member of a Raft group as a deterministic machine (Raft thesis; modelled on etcd's raft).
 *
 * Inputs are method calls, and the output is a {@link Ready}. The core has no clock, randomness or I/O,
 * so equal inputs give equal outputs. The driver's loop is
 * `if (raft.hasReady()) { ready → persist → send → apply → advance }`.
 *
 * A member sends a vote or an acknowledgement only after the vote or the acknowledged entries are on disk.
 * This holds because the driver persists a Ready before sending its messages. The member's own votes and
 * acknowledgements must also wait for the disk, so they count only once the driver calls `advance`.
 * Proof: `paper.test.ts`, `Raft.test.ts`, `Simulation.test.ts`, `interop/`.
 */
import type { LogIndex, MemberId, Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import { handleSnapshotReport, handleUnreachable } from "./Acknowledgement.ts"
import { campaign } from "./Election.ts"
import type { Entry } from "./Entry.ts"
import * as HardState from "./HardState.ts"
import * as Membership from "./Membership.ts"
import type { MembershipChange } from "./MembershipChange.ts"
import { type InstallSnapshot, isResponse, type Message } from "./Message.ts"
import type { Options } from "./Options.ts"
import type { PlantedBug } from "./PlantedBug.ts"
import { type Implausible, problemOf } from "./Plausibility.ts"
import { type Draft, type Proposed, propose } from "./Proposing.ts"
import { answersFrom, requestRead } from "./Reading.ts"
import type { Ready, SoftState } from "./Ready.ts"
import { applyMembershipChange, entriesApplied, snapshotInstalled } from "./Reconfiguration.ts"
import * as State from "./State.ts"
import { type Status, statusOf } from "./Status.ts"
import { step } from "./Step.ts"
import { tick } from "./Ticking.ts"
import { requestTransfer } from "./Transfer.ts"
import { becomeFollower } from "./Transitions.ts"

/** A Ready that the driver has received and has not passed to `advance` yet. */
interface Outstanding {
  readonly ready: Ready
  /** The member's votes and acknowledgements to itself, which `advance` delivers. */
  readonly toSelf: ReadonlyArray<Message>
}

/** A Raft member. Every method is synchronous. Errors thrown by the log reader propagate to the caller. */
export class Raft {
  private readonly state: State.State
  private lastSoftState: SoftState
  private lastHardState: HardState.HardState
  private outstanding: Outstanding | undefined = undefined
  private deferredSnapshots: Array<InstallSnapshot> = []

  constructor(state: State.State) {
    this.state = state
    this.lastSoftState = State.softStateOf(state)
    this.lastHardState = State.hardStateOf(state)
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    tick(this.state)
  }

  /**
   * Processes a message. If the message is a response from a non-member, this method ignores it and returns
   * `unknownPeer`.
   *
   * Pass an `InstallSnapshot` only after all of its content has arrived. A snapshot that arrives between
   * `ready` and `advance` is deferred until `advance`. Without this delay, a `membership` entry in the
   * current Ready could be applied on top of the snapshot's newer configuration.
   */
  step(message: Message): "stepped" | "unknownPeer" {
    if (isResponse(message) && !Membership.isMember(this.state.membership, message.from)) {
      return "unknownPeer"
    }
    if (message._tag === "InstallSnapshot" && this.outstanding !== undefined) {
      this.deferredSnapshots.push(message)
    } else {
      step(this.state, message)
    }
    return "stepped"
  }

  /**
   * Returns why no correct member could have sent this message, or `undefined` if it is plausible. Call this
   * method before `step`, which does not validate messages.
   */
  problemOf(message: Message): Implausible | undefined {
    return problemOf(this.state, message)
  }

  /** Appends a batch of entries if this member leads. A rejection leaves the core as it was. */
  propose(drafts: ReadonlyArray<Draft>): Proposed {
    return propose(this.state, drafts)
  }

  /** Starts a campaign now, if this member is eligible. */
  campaign(): void {
    campaign(this.state, "timeout")
  }

  /**
   * Steps down, and starts no election until `resumeCandidacy` is called (SPEC §6). The member still votes
   * and follows a leader.
   */
  renounceCandidacy(): void {
    const { state } = this
    state.hasRenouncedCandidacy = true
    if (state.role._tag !== "Follower") becomeFollower(state, state.term, undefined)
  }

  /** Undoes `renounceCandidacy`. */
  resumeCandidacy(): void {
    this.state.hasRenouncedCandidacy = false
  }

  /**
   * Starts to hand the leadership to a voter. A failed transfer reports no error, so check which member is
   * the next leader.
   */
  transferLeadership(transferee: MemberId, extraTicks = 0): void {
    requestTransfer(this.state, transferee, extraTicks)
  }

  /**
   * Requests a read index: the index that must be applied before a read is linearizable. The result arrives
   * in `readStates` of a later Ready. No result arrives if the leader changes or a message is lost. Returns
   * false if no leader is known.
   */
  readIndex(requestId: bigint): boolean {
    const { id: requester } = this.state
    return requestRead(this.state, { requester, requestId }, requester)
  }

  /** Reports that the driver could not send to `peer`, so recent messages are probably lost. */
  reportUnreachable(peer: MemberId): void {
    const { role } = this.state
    if (role._tag === "Leader") handleUnreachable(role, peer)
  }

  /** Reports the end of a snapshot transfer to `peer`. Call this for every snapshot that is sent. */
  reportSnapshot(peer: MemberId, outcome: "delivered" | "failed"): void {
    const { role } = this.state
    if (role._tag === "Leader") handleSnapshotReport(role, peer, outcome === "delivered")
  }

  /**
   * Changes the configuration. The driver calls this when it applies a `membership` entry, between `ready`
   * and `advance`.
   */
  applyMembershipChange(change: MembershipChange): Membership.Membership {
    return applyMembershipChange(this.state, change)
  }

  /** True if this member is the leader and its log might hold an unapplied membership change. */
  get isMembershipPending(): boolean {
    const { log, role } = this.state
    return role._tag === "Leader" && log.applied < role.membershipPendingUntil
  }

  /** Returns whether the driver has work to do. The result is always false between `ready` and `advance`. */
  hasReady(): boolean {
    const { state } = this
    const { log } = state
    return (
      this.outstanding === undefined &&
      (log.hasToPersist ||
        log.hasToApply ||
        log.toInstall !== undefined ||
        state.messages.length > 0 ||
        state.messagesAfterPersist.length > 0 ||
        state.readStates.length > 0 ||
        this.changedSoftState() !== undefined ||
        this.changedHardState() !== undefined)
    )
  }

  /** Returns the pending work. The driver must call `advance` before it calls `ready` again. */
  ready(): Ready {
    invariant(this.outstanding === undefined, "advance is called before the next Ready")
    const { state } = this
    const { id, log, messages, messagesAfterPersist, options, readStates } = state
    const hardState = this.changedHardState()
    const entries = log.toPersist
    const ready: Ready = {
      softState: this.changedSoftState(),
      hardState,
      readStates,
      entries,
      snapshot: log.toInstall,
      committedEntries: log.toApply(options.committedBytesPerReadyMax),
      messages: [...messages, ...messagesAfterPersist.filter((message) => message.to !== id)],
      mustSync: entries.length > 0 || this.changesVoteOrTerm(hardState)
    }
    this.outstanding = {
      ready,
      toSelf: messagesAfterPersist.filter((message) => message.to === id)
    }
    this.lastSoftState = ready.softState ?? this.lastSoftState
    this.lastHardState = hardState ?? this.lastHardState
    state.messages = []
    state.messagesAfterPersist = []
    state.readStates = []
    return ready
  }

  /**
   * Reports that the Ready has been persisted, sent and applied. The member's own votes and acknowledgements
   * are counted here. A sole voter therefore wins its election and commits its entries in this call.
   *
   * If only the first `appliedCount` committed entries were applied, the next Ready has the others again.
   */
  advance(ready: Ready, appliedCount: number = ready.committedEntries.length): void {
    const { outstanding, state } = this
    invariant(outstanding?.ready === ready, "advance is called with the latest Ready")
    this.outstanding = undefined
    for (const message of outstanding.toSelf) step(state, message)
    const lastEntry = ready.entries.at(-1)
    if (lastEntry !== undefined) state.log.persistedThrough(lastEntry)
    if (ready.snapshot !== undefined) snapshotInstalled(state, ready.snapshot.index)
    entriesApplied(state, ready.committedEntries.slice(0, appliedCount))
    const messages = this.deferredSnapshots
    this.deferredSnapshots = []
    for (const message of messages) step(state, message)
  }

  /**
   * Returns as many entries as fit in `bytesMax`, starting at `from`. If there is an entry at `from`, it is
   * returned even if it does not fit. The result can include entries that are not persisted yet. Returns
   * `undefined` if `from` is compacted.
   */
  entriesFrom(from: LogIndex, bytesMax: number): ReadonlyArray<Entry> | undefined {
    return this.state.log.entriesFrom(from, bytesMax)
  }

  status(): Status {
    return statusOf(this.state)
  }

  /** Returns a function that says whether a member has confirmed a read that arrived after this call. */
  answersFromNow(): (id: MemberId) => boolean {
    return answersFrom(this.state)
  }

  /** Returns the leader, role and term: the part of the status that the driver reads after every step. */
  standing(): SoftState & { readonly term: Term } {
    return { ...State.softStateOf(this.state), term: this.state.term }
  }

  private changedSoftState(): SoftState | undefined {
    const current = State.softStateOf(this.state)
    const { leader, role } = this.lastSoftState
    return current.leader === leader && current.role === role ? undefined : current
  }

  private changedHardState(): HardState.HardState | undefined {
    const current = State.hardStateOf(this.state)
    return HardState.equals(current, this.lastHardState) ? undefined : current
  }

  private changesVoteOrTerm(hardState: HardState.HardState | undefined): boolean {
    const { term, vote } = this.lastHardState
    return hardState !== undefined && (hardState.term !== term || hardState.vote !== vote)
  }
}

/** Creates a member, which starts as a follower. `plantedBug` is for tests only. */
export const make = (options: Options, plantedBug?: PlantedBug): Raft =>
  new Raft(State.make(options, plantedBug))
