/**
 * The engine: one fiber that runs `Round` in a loop, one bounded inbox, start-up and shutdown
 * (SPEC §9–§13).
 *
 * This module and `Round` do all the waiting and I/O, while `Driver` makes the decisions. Every waiting
 * caller must get an answer. The engine uses no promises, and takes its timers, clocks and randomness from
 * services, so that a simulated scheduler can run it.
 * Proof: `test/layers/replication/engine/RaftEngine.test.ts`, `test/simulation/`.
 */

import * as Cause from "effect/Cause"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Queue from "effect/Queue"
import * as Random from "effect/Random"
import type { Counters } from "../../../domain/base/telemetry/Counters.ts"
import type { NodeEvent } from "../../../domain/base/telemetry/NodeEvent.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import type { LogIndex, MemberId, Term } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import { ApplyFailed } from "../../../domain/replication/apply/Errors.ts"
import { TooManyProposals } from "../../../domain/replication/engine/Errors.ts"
import type { Halt } from "../../../domain/replication/engine/Halt.ts"
import type { RegistrationOutcome } from "../../../domain/replication/engine/Outcome.ts"
import * as DamageHalt from "../../../domain/replication/integrity/DamageHalt.ts"
import * as StateDamage from "../../../domain/replication/integrity/StateDamage.ts"
import { preferFenced } from "../../../domain/replication/log/Errors.ts"
import { windowBytesOf } from "../../../domain/replication/peer/SendQueue.ts"
import type { Message } from "../../../domain/replication/raft/Message.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import type { Status } from "../../../domain/replication/raft/Status.ts"
import * as DurableSnapshot from "../../../domain/replication/snapshot/DurableSnapshot.ts"
import { version } from "../../../domain/Version.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { Applier } from "../../../services/replication/Applier.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import type { EngineFailure } from "../../../services/replication/EngineFailure.ts"
import { makeIsLastCopy } from "../../../services/replication/LastCopy.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { RaftCore } from "../../../services/replication/RaftCore.ts"
import {
  type ChangeMembershipFailure,
  type MembershipApplied,
  type ProposeRejection,
  RaftEngine,
  type RegisterWriterFailure,
  type TransferFailure
} from "../../../services/replication/RaftEngine.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { StatePull } from "../../../services/replication/StatePull.ts"
import { TaskHalt } from "../../../services/replication/TaskHalt.ts"
import { type Receiver, Transport } from "../../../services/replication/Transport.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as TimeSlice from "../../base/runtime/TimeSlice.ts"
import * as WorkLoop from "../../base/runtime/WorkLoop.ts"
import { BetweenRounds } from "./BetweenRounds.ts"
import * as CatchUpHold from "./CatchUpHold.ts"
import * as DiskWatch from "./DiskWatch.ts"
import { Driver } from "./Driver.ts"
import type { Input, Question, RegisterWriterResume } from "./Input.ts"
import { Replay } from "./Replay.ts"
import * as RollbackGuard from "./RollbackGuard.ts"
import { type Machinery, makeRound } from "./Round.ts"
import { RoundInputs } from "./RoundInputs.ts"
import * as Snapshots from "./Snapshots.ts"
import * as StateDonor from "./StateDonor.ts"
import * as StateRebuild from "./StateRebuild.ts"
import * as Ticks from "./Ticks.ts"

const scanBytesMax = 64 * Limits.kibibyte

const make = Effect.gen(function* () {
  const { tickMillis, inboxCountMax } = yield* NodeConfig
  const { counters, depths, report } = yield* Telemetry
  const inbox = yield* Queue.dropping<Input>(inboxCountMax)
  const moments = new BetweenRounds()
  const transport = yield* Transport
  const failure = yield* Deferred.make<never, EngineFailure>()
  const raft = yield* makeCore
  const holdFor = yield* CatchUpHold.make(() => raft.status())
  const { driver, replay } = yield* makeDriver(raft)
  depths.inboxCount = () => Queue.sizeUnsafe(inbox)
  yield* reportOpened(raft)
  const disks = yield* DiskWatch.make(raft, driver)
  const parts = { disks, driver, inbox, inHand: new RoundInputs(), failure, moments, replay }
  const isLastCopy = yield* makeIsLastCopy(yield* Applier)
  const { halted, onExit } = makeEnd({ ...parts, isLastCopy, report })
  /** Waits for the driver's answer. Every input that enters the inbox gets an answer. */
  const ask = <A, E>(
    input: (resume: (answer: Effect.Effect<A, E | TooManyProposals>) => void) => Question
  ) =>
    Effect.callback<A, E | TooManyProposals>((resume) => {
      const question = input(resume)
      if (driver.isStopped) driver.refuse(question)
      else if (!Queue.offerUnsafe(inbox, question)) {
        resume(Effect.fail(new TooManyProposals({ pendingCount: inboxCountMax, pendingBytes: 0 })))
      }
    })
  /** Offers an input that must not be lost. Retries every tick while the inbox is full. */
  const offer = (input: Input): Effect.Effect<void> =>
    Effect.suspend(() =>
      driver.isStopped || Queue.offerUnsafe(inbox, input)
        ? Effect.void
        : Effect.andThen(Effect.sleep(tickMillis), offer(input))
    )
  const snapshot = yield* Snapshots.makeReceive(driver, ask)
  const donate = yield* StateDonor.make(raft, driver, holdFor)
  transport.attach({ ...makeReceiver({ driver, inbox, counters }), snapshot, donate })
  driver.writer.judgeCandidacy()
  driver.members.begin()
  replay.progressed()
  const sendSnapshot = yield* Snapshots.makeSend(offer, holdFor)
  const appliedBeyond = yield* startLoop({ ...parts, raft, sendSnapshot }, onExit)
  yield* rotateBeforeStop(driver, failure)

  return RaftEngine.of({
    intake: () => driver.intake(),
    propose: (proposal) =>
      ask<Position.Position, ProposeRejection>((resume) => ({ _tag: "Propose", proposal, resume })),
    readIndex: ask((resume) => ({ _tag: "Read", resume })),
    changeMembership: (change, term) =>
      ask<MembershipApplied, ChangeMembershipFailure>((resume) => ({
        _tag: "ChangeMembership",
        change,
        term,
        resume
      })),
    registerWriter: (writer, term) =>
      ask<RegistrationOutcome, RegisterWriterFailure>(registrationInput(writer, term)),
    transferLeadership: (to) =>
      ask<void, TransferFailure>((resume) => ({ _tag: "Transfer", to, resume })),
    betweenRounds: (work, waitsFor = "state") =>
      moments.ask(waitsFor === "database" ? work : disks.during(waitsFor, work)),
    sealingReady: ask((resume) => ({ _tag: "AwaitSealing", resume })),
    isMembershipPending: () => raft.isMembershipPending,
    answersFromNow: () => raft.answersFromNow(),
    markerCounts: () => driver.guard.markerCounts,
    status: () => {
      const { leftBehind } = driver.diskWait
      const isOutdated = driver.isStopped || leftBehind !== undefined
      return isOutdated ? following(raft.status(), leftBehind?.leader) : raft.status()
    },
    leftBehind: disks.leftBehind,
    hungDisk: () => driver.diskWait.leftBehind?.disk,
    watchLeadership: (listener) => driver.leadership.watch(listener),
    isRemoved: () => driver.members.isRemoved,
    leaderlessMillis: () => driver.leadership.leaderlessTicks * tickMillis,
    candidacyRenounced: () => driver.writer.renounced,
    isRolledBack: () => driver.received.isRolledBack,
    appliedBeyond,
    replayed: replay.over,
    halted,
    stopped: Deferred.await(failure)
  })
})

/** Starts the rounds and their timer. */
const startLoop = Effect.fnUntraced(function* (
  parts: Omit<Machinery, "held">,
  onExit: (exit: Exit.Exit<never, EngineFailure>) => Effect.Effect<void>
) {
  const { driver, inbox, moments, raft } = parts
  const leadsAlone = () => driver.leadership.isReady && raft.status().progress.size === 1
  const needsTicks = () => driver.reads.count > 0 || !leadsAlone()
  const ticks = yield* Ticks.make(inbox, needsTicks, parts.disks.tick)
  // A full inbox drops this input, but starts a round anyway.
  moments.onAsked = () => Queue.offerUnsafe(inbox, { _tag: "Wake" })
  const { appliedBeyond, notify } = yield* makeProgress
  const round = Effect.map(yield* makeRound({ ...parts, held: ticks.held }), () => {
    ticks.wake()
    notify()
  })
  const { failed: stateFailed } = yield* StateStore
  const { failed: compactionFailed } = yield* LogCompaction
  const { stopRequested } = yield* Rebuilds
  const mark = yield* DamageMark
  const failed = Effect.raceAllFirst([
    stateFailed,
    compactionFailed,
    Deferred.await(yield* TaskHalt)
  ])
  const rounds = WorkLoop.forever(round, () => raft.hasReady() || Queue.sizeUnsafe(inbox) > 0)
  const loop = Effect.raceFirst(rounds, failed).pipe(
    Effect.onError((cause) =>
      Effect.sync(() => {
        if (StateDamage.isDamage(Cause.squash(cause))) mark.set("apply")
      })
    ),
    Effect.raceFirst(stopRequested)
  )
  yield* Effect.forkScoped(Effect.exit(Effect.onExit(loop, onExit)))
  yield* Periodic.forkVital("ticks", ticks.run)
  if (Option.isSome(yield* Effect.serviceOption(StatePull))) {
    // After a failed write the log refuses all writes, so the loop reports the failure.
    yield* Periodic.fork(
      "note of the peers",
      Effect.ignore(StateRebuild.followPeers(appliedBeyond))
    )
  }
  return appliedBeyond
})

/**
 * Lets a leader whose epochs are running out finish its rotation before the loop stops, for a limited time.
 * A start that fails, for example on a taken port, uses an epoch too (SPEC §6).
 * Proof: `test/layers/encryption/keys/BriefLeaders.test.ts`.
 */
const rotateBeforeStop = Effect.fnUntraced(function* (
  driver: Driver,
  failure: Deferred.Deferred<never, EngineFailure>
) {
  const { proposalTimeoutMillis } = yield* NodeConfig
  const { leadership, writer } = driver
  const isRotating = () => leadership.isLeader && !leadership.isReady && writer.isEpochWorn
  const nextChange = Effect.callback<void>((resume) => {
    if (!isRotating()) return resume(Effect.void)
    const unsubscribe = leadership.watch(() => {
      unsubscribe()
      resume(Effect.yieldNow)
    })
    return Effect.sync(unsubscribe)
  })
  const rotated = Effect.repeat(nextChange, { while: isRotating }).pipe(
    Effect.raceFirst(Effect.exit(Deferred.await(failure))),
    Effect.timeoutOption(proposalTimeoutMillis)
  )
  yield* Effect.addFinalizer(() => (isRotating() ? rotated : Effect.void))
})

/**
 * Returns the status of an engine that has stopped, or is left behind. The Raft core knows of neither, so its
 * status may still say "Leader".
 */
const following = (status: Status, leader: MemberId | undefined): Status => ({
  ...status,
  role: "Follower",
  leader,
  transferee: undefined,
  progress: new Map()
})

/**
 * Builds the handler that runs when the loop ends. The handler sends an error to every waiting caller. If the
 * loop failed, the handler then reports that failure through `RaftEngine.stopped`.
 */
const makeEnd = (parts: {
  readonly driver: Driver
  readonly inbox: Queue.Queue<Input>
  readonly inHand: RoundInputs
  readonly failure: Deferred.Deferred<never, EngineFailure>
  readonly moments: BetweenRounds
  readonly replay: Replay
  readonly isLastCopy: () => boolean
  readonly report: (event: NodeEvent) => void
}) => {
  const { driver, failure, inbox, inHand, moments, replay, report } = parts
  let halt: Halt | undefined
  const onExit = (exit: Exit.Exit<never, EngineFailure>) =>
    Effect.gen(function* () {
      const isShutDown = exit._tag === "Success" || Cause.hasInterruptsOnly(exit.cause)
      if (!isShutDown) halt = haltOf(exit.cause, parts.isLastCopy())
      const stack = isShutDown ? undefined : stackOf(Cause.squash(exit.cause))
      report(halt === undefined ? { _tag: "Stopping" } : { _tag: "Halted", ...halt, stack })
      driver.stop(halt?.reason ?? "it is shutting down")
      moments.stop(halt?.reason ?? "it is shutting down")
      replay.progressed()
      for (const input of inHand.giveUp()) driver.refuse(input)
      for (const input of yield* Queue.clear(inbox)) driver.refuse(input)
      if (!isShutDown) yield* Deferred.failCause(failure, exit.cause)
    })
  return { onExit, halted: () => halt }
}

const registrationInput =
  (writer: WriterIdentity, term: Term) =>
  (resume: RegisterWriterResume): Question => ({ _tag: "RegisterWriter", writer, term, resume })

/** Builds `appliedBeyond`, which lets background tasks wait for the next applied entry without polling. */
const makeProgress = Effect.map(Applier, (applier) => {
  const waiters = new Set<{ readonly isDue: () => boolean; readonly resume: () => void }>()
  const appliedBeyond: RaftEngine["Service"]["appliedBeyond"] = (index, only) =>
    Effect.callback<void>((resume) => {
      if (applier.position.index > index) return resume(Effect.void)
      const { members, sidecar } = applier
      const isDue = (): boolean =>
        applier.position.index > index &&
        (only === undefined || applier.members !== members || applier.sidecar !== sidecar)
      const waiter = { isDue, resume: () => resume(Effect.void) }
      waiters.add(waiter)
      return Effect.sync(() => waiters.delete(waiter))
    })
  const notify = () => {
    for (const waiter of waiters) {
      if (waiter.isDue() && waiters.delete(waiter)) waiter.resume()
    }
  }
  return { appliedBeyond, notify }
})

/** Puts messages from peers into the inbox. Messages that do not fit are dropped. */
const makeReceiver = (parts: {
  readonly driver: Driver
  readonly inbox: Queue.Queue<Input>
  readonly counters: Counters
}): Receiver => {
  const { counters, driver, inbox } = parts
  const tryEnqueue = (message: Message) => {
    if (!driver.received.room.letIn(message)) return false
    if (Queue.offerUnsafe(inbox, { _tag: "Receive", message })) return true
    driver.received.room.taken(message)
    return false
  }
  return {
    message: (message) => {
      driver.diskWait.heard(message)
      if (message._tag === "Heartbeat") driver.patience.heardLeader()
      if (!driver.isStopped && !tryEnqueue(message)) counters.receivedMessages.dropped += 1
    },
    unreachable: (peer) => void Queue.offerUnsafe(inbox, { _tag: "Unreachable", peer })
  }
}

/** Logs the `Opened` event. Call this after all start-up checks have passed. */
const reportOpened = Effect.fnUntraced(function* (raft: Raft) {
  const { position, sidecar } = yield* Applier
  const { hasKek } = yield* Keystore
  const { bootCount, clusterId, incarnation } = yield* Boot
  const identity = { version, clusterId, incarnation, bootCount }
  const { firstIndex, lastIndex, term } = raft.status()
  const phase = SidecarState.phase(sidecar)
  const cutoverIndex = sidecar.raftEnvelopeCutoverIndex
  const { index: appliedIndex } = position
  const logState = { term, firstIndex, lastIndex, appliedIndex }
  const { report } = yield* Telemetry
  report({ _tag: "Opened", ...identity, ...logState, phase, cutoverIndex, hasKek })
})

const haltOf = (cause: Cause.Cause<EngineFailure>, isLastCopy: boolean): Halt => {
  const reason = Snapshots.reasonOf(cause)
  const failure = Option.getOrUndefined(Cause.findErrorOption(cause))
  if (failure === undefined) return { error: "Bug", reason }
  const place = "index" in failure && failure.index !== 0 ? { index: failure.index } : {}
  const halt = { error: preferFenced(failure)._tag, reason, ...place }
  if (!StateDamage.isDamage(failure)) return halt
  const advised = { ...halt, reason: DamageHalt.reasonOf(failure, { isLastCopy }) }
  return isLastCopy ? { ...advised, servesStaleReads: true } : advised
}

/** Returns the stack trace if the error is a bug in Sealog or in the state machine. */
function stackOf(error: unknown): string | undefined {
  if (error instanceof ApplyFailed) {
    const { cause, reason } = error
    return reason === "machineThrew" && cause instanceof Error ? cause.stack : undefined
  }
  return error instanceof Error && !("_tag" in error) ? error.stack : undefined
}

const makeCore = Effect.gen(function* () {
  const { members, position } = yield* Applier
  const config = yield* NodeConfig
  const { groupId, memberId: id } = yield* Boot
  const { durable } = yield* StateStore
  const random = yield* Random.Random
  const { hardState, reader } = yield* RaftLogStore
  const { electionTicks, heartbeatTicks } = config
  const makeRaft = yield* RaftCore
  return yield* attempt(() =>
    makeRaft({
      id,
      log: {
        ...reader,
        snapshot: () => DurableSnapshot.read(durable, groupId),
        initialState: () => ({ hardState: hardState(), membership: members.configuration })
      },
      applied: position.index,
      electionTicks,
      heartbeatTicks,
      randomizedElectionTicks: () =>
        electionTicks + Math.floor(random.nextDoubleUnsafe() * electionTicks),
      messageBytesMax: Limits.appendBytesMax,
      inflightMessagesMax: 256,
      // Both the send queue and the receiver drop the appends that they have no room for.
      inflightBytesMax: windowBytesOf(Math.min(config.peerQueueBytesMax, config.receivedBytesMax)),
      uncommittedBytesMax: config.uncommittedBytesMax,
      committedBytesPerReadyMax: config.applyBytesMax,
      preVote: true,
      checkQuorum: true,
      stepDownOnRemoval: true
    })
  )
})

const makeDriver = Effect.fnUntraced(function* (raft: Raft) {
  const applier = yield* Applier
  const csprng = yield* Csprng
  const { load, reader } = yield* RaftLogStore
  const driver = new Driver({
    raft,
    applier,
    opening: yield* Boot,
    rollback: yield* RollbackGuard.make,
    keystore: yield* Keystore,
    barrier: yield* QuiescenceBarrier,
    telemetry: yield* Telemetry,
    transport: yield* Transport,
    settings: yield* NodeConfig,
    firstProposalId: csprng.bytes(8).readBigUInt64BE(),
    firstReadId: csprng.bytes(8).readBigUInt64BE()
  })
  // The sole voter of a log in a database applies every stored marker before it accepts a proposal.
  if (load === undefined) yield* findMarkers(driver, reader, applier.position.index)
  else yield* load(applier.position)
  return { driver, replay: new Replay({ raft, driver, applier }) }
})

/**
 * Passes the unapplied log entries to the `AppendGuard`, which looks for cutover markers among them
 * (SPEC §10). Reads the log in batches of limited size.
 */
const findMarkers = Effect.fnUntraced(function* (
  driver: Driver,
  reader: RaftLogStore["Service"]["reader"],
  applied: LogIndex
) {
  const turn = yield* TimeSlice.make
  const until = Position.after(reader.lastIndex())
  let from = Position.larger(Position.after(applied), reader.firstIndex())
  while (from < until) {
    from = yield* attempt(() =>
      turn.portion(() => {
        const entries = reader.entries(from, until, scanBytesMax)
        driver.guard.appended(entries)
        return Position.plus(from, entries.length)
      })
    )
    yield* turn.pause
  }
})

/**
 * Building this layer fails if the log is damaged. Releasing the layer stops the loop, but never in the
 * middle of a write. Callers that are still waiting get `NodeStopped`.
 */
export const layer = Layer.effect(RaftEngine, make)
