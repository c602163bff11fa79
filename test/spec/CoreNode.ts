/**
 * One node that replays the model's moves. Its Raft core, engine driver, applier, barrier and cutover machine
 * are the real ones, and do nothing between moves.
 *
 * Three parts are replaced: the engine's loop (`engine/Round`, here `turn`), the callers of the coordinator
 * and the cutover (here a queue and an inbox), and the disk. A committed entry waits for the move that
 * applies it. Every opening is registered as a writer in advance, so that the log has the model's indexes.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { Applier } from "../../src/domain/apply/Applier.ts"
import type { ReplicatedState } from "../../src/domain/apply/ReplicatedState.ts"
import * as Barrier from "../../src/domain/cutover/Barrier.ts"
import * as Machine from "../../src/domain/cutover/CutoverMachine.ts"
import * as Preflight from "../../src/domain/cutover/Preflight.ts"
import * as Command from "../../src/domain/encryption/Command.ts"
import type { LogIndex, Term } from "../../src/domain/Ids.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import * as Payload from "../../src/domain/log/Payload.ts"
import type { Entry } from "../../src/domain/raft/Entry.ts"
import type { AppendResponse, InstallSnapshot, Message } from "../../src/domain/raft/Message.ts"
import type { Raft } from "../../src/domain/raft/Raft.ts"
import type { Ready } from "../../src/domain/raft/Ready.ts"
import { OverlayTransaction } from "../../src/domain/state/OverlayTransaction.ts"
import { Counters } from "../../src/domain/telemetry/Counters.ts"
import * as QuiescenceBarrierLive from "../../src/layers/cutover/QuiescenceBarrierLive.ts"
import { Driver } from "../../src/layers/engine/Driver.ts"
import { QuiescenceBarrier } from "../../src/services/cutover/QuiescenceBarrier.ts"
import type { Proposal, ProposeRejection } from "../../src/services/engine/RaftEngine.ts"
import { MemoryLog } from "../domain/raft/support/MemoryLog.ts"
import * as Founding from "./CoreFounding.ts"
import * as CoreView from "./CoreView.ts"
import type { NodeView } from "./NodeView.ts"

/** Hooks for planting bugs in a node. Some trace must expose each planted bug. */
export interface Planted {
  readonly makeDriver: (parts: ConstructorParameters<typeof Driver>[0]) => Driver
  readonly transition: typeof Machine.transition
  /** Returns whether to set the wrap flag after an applied marker, an installed snapshot, or a start. */
  readonly setsFlag: (
    node: CoreNode,
    cause: "markerApplied" | "snapshotInstalled" | "start"
  ) => boolean
}

export const sound: Planted = {
  makeDriver: (parts) => new Driver(parts),
  transition: Machine.transition,
  setsFlag: () => true
}

/** A proposal that the engine has not yet taken from its inbox. */
interface QueuedProposal extends Pick<Proposal, "body" | "term" | "toBeSealed" | "onEvent"> {
  readonly ended: (result: Exit.Exit<LogIndex, ProposeRejection>) => void
}

const userBody = Payload.encode({
  _tag: "Requests",
  requests: [{ session: undefined, content: Buffer.from("write") }]
})

export class CoreNode {
  readonly id: number
  readonly log = new MemoryLog(Founding.membership)
  /** The highest append that this node has acknowledged to the leader of its term. */
  vouched: AppendResponse | undefined = undefined
  private readonly planted: Planted
  /** The state on disk. */
  private durable: ReplicatedState = Founding.state()
  /** The content of the snapshot that this node is receiving. */
  private arriving: ReplicatedState | undefined = undefined
  private raft!: Raft
  private driver!: Driver
  private applier!: Applier
  private barrier!: QuiescenceBarrier["Service"]
  private machine: Machine.CutoverState = Machine.idle
  private ready: Preflight.Ready | undefined = undefined
  private flag = false
  private queue: Array<Term> = []
  private inbox: Array<QueuedProposal> = []
  private committed: Array<Entry> = []

  constructor(id: number, planted: Planted) {
    this.id = id
    this.planted = planted
    this.log.snapshotToSend = () => Founding.snapshotOf(this.durable)
    this.start()
  }

  get leads(): boolean {
    return this.raft.standing().role === "Leader"
  }

  get commit(): LogIndex {
    return this.raft.status().commit
  }

  vouchesFor(answer: AppendResponse): void {
    const { vouched } = this
    if (vouched?.term === answer.term && vouched.index > answer.index) return
    this.vouched = answer
  }

  /** Returns whether the entry is uncommitted and in the current term, so that one more voter commits it. */
  wouldCommit(index: LogIndex): boolean {
    return index > this.commit && this.log.term(index) === this.raft.standing().term
  }

  /** The state that a snapshot from this node contains. */
  get durableState(): ReplicatedState {
    return this.durable
  }

  /** Restarts the node, which keeps only its log, its vote and the state on disk. */
  restart(): void {
    this.log.hardState = { ...this.log.hardState, commit: this.durable.applied.index }
    this.start()
  }

  compact(): void {
    const { index } = this.applier.position
    if (index >= this.log.firstIndex()) this.log.compactThrough(index)
    this.keep()
  }

  /** Makes the current state durable. */
  keep(): void {
    this.durable = this.stateOf()
  }

  campaign(): ReadonlyArray<Message> {
    this.raft.campaign()
    return this.turn()
  }

  tick(): ReadonlyArray<Message> {
    this.driver.accept({ _tag: "Tick" })
    return this.turn()
  }

  receive(message: Message): ReadonlyArray<Message> {
    this.driver.received.room.letIn(message)
    this.driver.accept({ _tag: "Receive", message })
    return this.turn()
  }

  /** Hands the snapshot message to the core, as the driver does once the content is complete. */
  receiveSnapshot(message: InstallSnapshot, content: ReplicatedState): ReadonlyArray<Message> {
    this.arriving = content
    this.raft.step(message)
    return this.turn()
  }

  snapshotEnded(peer: InstallSnapshot["to"], outcome: "delivered" | "failed"): void {
    this.driver.accept({ _tag: "SnapshotEnded", peer, outcome })
  }

  admit(): void {
    const intake = this.driver.intake()
    invariant(intake._tag === "Open", "the intake is open")
    invariant(this.barrier.letIn({ source: "user", term: intake.term }), "the barrier is open")
    this.queue.push(intake.term)
  }

  /** Builds a batch of one request. This is where the wrap flag is read. */
  batch(): void {
    const term = this.queue.shift()
    invariant(term !== undefined, "somebody waits for a batch")
    const settle = () => this.barrier.settle({ count: 1, term })
    this.inbox.push({
      body: userBody,
      term,
      toBeSealed: this.flag,
      onEvent: ({ _tag }) => {
        if (_tag !== "TermLeft") settle()
      },
      ended: (result) => {
        if (Exit.isFailure(result)) settle()
      }
    })
  }

  rotate(): void {
    const intake = this.driver.intake()
    invariant(intake._tag === "Open", "the intake is open")
    this.inbox.push({
      body: Command.encode(Founding.rotation),
      term: intake.term,
      toBeSealed: this.flag,
      onEvent: () => {},
      ended: () => {}
    })
  }

  /** Makes the engine process the next proposal. */
  accept(): void {
    const proposal = this.inbox.shift()
    invariant(proposal !== undefined, "something is proposed")
    let answer: Exit.Exit<LogIndex, ProposeRejection> | undefined
    this.driver.accept({
      _tag: "Propose",
      proposal: proposal,
      resume: (response) => {
        answer = Effect.runSyncExit(Effect.map(response, ({ index }) => index))
      }
    })
    this.turn()
    invariant(answer !== undefined, "a proposer is told")
    proposal.ended(answer)
  }

  apply(): void {
    const entry = this.committed.shift()
    invariant(entry !== undefined, "something is committed and not applied")
    const { failure, missingKeys, outcomes } = this.applier.apply([entry])
    invariant(failure === undefined && missingKeys.length === 0, "the entry can be applied")
    this.driver.answer(entry, outcomes[0]!)
    this.driver.finished()
  }

  begin(): void {
    const decision = Preflight.decide({
      state: this.machine,
      intake: this.driver.intake(),
      sidecar: this.applier.sidecar,
      markerCounts: this.driver.guard.markerCounts,
      spaceLow: undefined
    })
    invariant(decision._tag === "Ready", "the preflight passes")
    this.ready = decision
    this.dispatch({ _tag: "Started", term: decision.term })
  }

  drained(): void {
    invariant(Barrier.isDrained(this.barrier.state()), "the barrier is drained")
    this.dispatch({ _tag: "Drained" })
  }

  drainTimesOut(): void {
    this.dispatch({ _tag: "DrainTimedOut" })
  }

  view(): NodeView {
    const { role, term } = this.raft.standing()
    const { active, raftEnvelopeCutoverIndex } = this.applier.sidecar
    const base = this.log.firstIndex() - 1
    const compacted = Array.from({ length: base }, () => Founding.compactedEntry)
    const { inflightCount, isClosed } = this.barrier.state()
    return {
      term,
      leads: role === "Leader",
      log: [...compacted, ...this.log.all().map(CoreView.viewOf)],
      base,
      commit: this.commit,
      applied: this.applier.position.index,
      key: Founding.modelKey(active.raft),
      cutover: raftEnvelopeCutoverIndex,
      flag: this.flag,
      isClosed,
      inflight: inflightCount,
      program: CoreView.programOf(this.machine),
      queue: this.queue,
      inbox: this.inbox.map(({ body, term: admittedTerm, toBeSealed }) => ({
        ...CoreView.kindOf(body),
        term: admittedTerm,
        isSealed: toBeSealed
      })),
      isIntakeOpen: this.driver.intake()._tag === "Open",
      markerCounts: this.driver.guard.markerCounts
    }
  }

  private start(): void {
    this.machine = Machine.idle
    this.flag = false
    this.queue = []
    this.inbox = []
    this.committed = []
    this.barrier = Effect.runSync(
      QuiescenceBarrier.pipe(Effect.provide(QuiescenceBarrierLive.layer))
    )
    let isStarting = true
    this.applier = new Applier(
      {
        groupId: Founding.groupId,
        keys: Founding.keys,
        machine: { apply: () => new Uint8Array(), read: () => new Uint8Array() },
        store: {
          reader: Founding.noRows,
          transact: (body) => body(new OverlayTransaction(Founding.noRows, []))
        },
        counters: new Counters(),
        logFormat: () => 1,
        onCutOver: (cause) => {
          this.flag ||= this.planted.setsFlag(this, isStarting ? "start" : cause)
        }
      },
      this.durable.copy()
    )
    isStarting = false
    this.raft = Founding.core({ id: this.id, log: this.log, applied: this.durable.applied.index })
    const parts = { raft: this.raft, applier: this.applier, barrier: this.barrier }
    this.driver = this.planted.makeDriver(Founding.driverParts(this.id, parts))
    this.driver.guard.appended(
      this.log.all().filter(({ index }) => index > this.applier.position.index)
    )
    this.driver.accepted()
  }

  private stateOf(): ReplicatedState {
    const { applier } = this
    const state = this.durable.copy()
    state.sidecar = applier.sidecar
    state.registry = applier.registry
    state.members = applier.members
    state.applied = applier.position as ReplicatedState["applied"]
    return state
  }

  /** persist → send → (apply, later) → advance, until there is nothing to do. */
  private turn(): ReadonlyArray<Message> {
    this.driver.accepted()
    const messages: Array<Message> = []
    while (this.raft.hasReady()) {
      const ready = this.raft.ready()
      if (ready.snapshot !== undefined) this.install(ready.snapshot)
      this.log.append(ready.entries)
      this.log.hardState = ready.hardState ?? this.log.hardState
      this.committed.push(...ready.committedEntries)
      this.driver.persisted(ready)
      messages.push(...ready.messages)
      this.raft.advance(ready)
      this.driver.finished()
    }
    return messages
  }

  private install(snapshot: NonNullable<Ready["snapshot"]>): void {
    const content = this.arriving
    invariant(content?.applied.index === snapshot.index, "the snapshot that has arrived")
    this.log.install(snapshot)
    this.committed = []
    this.applier.restore(content.copy())
    this.driver.installed(snapshot.index)
    this.keep()
  }

  private dispatch(event: Machine.CutoverEvent): void {
    const { actions, state } = this.planted.transition(this.machine, event)
    this.machine = state
    for (const action of actions) this.carryOut(action)
  }

  private carryOut(action: Machine.CutoverAction): void {
    switch (action._tag) {
      case "CloseBarrier":
        return this.barrier.close()
      case "OpenBarrier":
        return this.barrier.open()
      case "SetWrapFlag":
        this.flag = true
        return
      case "ProposeMarker":
        return this.proposeMarker()
      case "End":
      case "Answer":
        return
    }
  }

  private proposeMarker(): void {
    const { ready } = this
    invariant(ready !== undefined, "a run has passed the preflight")
    const rejection = Preflight.leadershipRefusal(ready, this.driver.intake())
    if (rejection !== undefined) return this.dispatch({ _tag: "MarkerRefused", rejection })
    this.inbox.push({
      body: Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId: ready.raftKeyId }),
      term: ready.term,
      toBeSealed: false,
      onEvent: (event) => this.dispatch(CoreView.markerEventOf(event)),
      ended: (result) =>
        this.dispatch(
          Exit.isSuccess(result)
            ? { _tag: "MarkerAppended", index: result.value }
            : { _tag: "MarkerRefused", rejection: CoreView.rejectionOf(result) }
        )
    })
  }
}
