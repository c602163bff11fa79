/**
 * One round of the engine's loop: **persist → send → apply → answer** (SPEC §9–§13). While new entries are
 * being written to disk, the round also sends them to the followers and applies older, committed entries.
 *
 * A message or an answer that depends on a disk write is sent only after that write. No step runs after a
 * failure.
 *
 * A membership change is written to the log only after all earlier membership changes are committed. Once the
 * new change is on disk, the commit index on disk must be at or beyond those earlier changes.
 * Proof: `test/layers/replication/engine/RaftEngine.test.ts`, `test/simulation/`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import type { EventLoopStalls } from "../../../domain/base/telemetry/EventLoopStalls.ts"
import { SlowWrites } from "../../../domain/base/telemetry/SlowWrites.ts"
import { EncryptionApplyFailed } from "../../../domain/encryption/Errors.ts"
import * as RequiredKey from "../../../domain/encryption/RequiredKey.ts"
import * as Rotation from "../../../domain/encryption/Rotation.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import type { KeyId, LogIndex, Term } from "../../../domain/Ids.ts"
import { RepeatedAcks } from "../../../domain/replication/engine/RepeatedAcks.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import type { HardState } from "../../../domain/replication/raft/HardState.ts"
import * as MembershipChange from "../../../domain/replication/raft/MembershipChange.ts"
import type { InstallSnapshot, Message } from "../../../domain/replication/raft/Message.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import type { Ready } from "../../../domain/replication/raft/Ready.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { Applier } from "../../../services/replication/Applier.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import type { EngineFailure } from "../../../services/replication/EngineFailure.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { Transport } from "../../../services/replication/Transport.ts"
import { type LogWrite, RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import { attempt, catching } from "../../base/runtime/SynchronousFailure.ts"
import * as TimeSlice from "../../base/runtime/TimeSlice.ts"
import * as DekRotation from "../../encryption/keys/DekRotation.ts"
import type { BetweenRounds } from "./BetweenRounds.ts"
import type { DiskWatch } from "./DiskWatch.ts"
import type { Driver } from "./Driver.ts"
import type { Input } from "./Input.ts"
import type { Replay } from "./Replay.ts"
import type { RoundInputs } from "./RoundInputs.ts"
import { makeInstall } from "./Snapshots.ts"

/** The parts of the engine that a round uses. */
export interface Machinery {
  readonly raft: Raft
  readonly driver: Driver
  readonly replay: Replay
  readonly inbox: Queue.Queue<Input>
  readonly inHand: RoundInputs
  readonly held: EventLoopStalls
  readonly disks: DiskWatch
  readonly moments: BetweenRounds
  /** Sends an `InstallSnapshot` with its content. The outcome comes back as an input. */
  readonly sendSnapshot: (message: InstallSnapshot) => void
}

/** The rest of a round. */
type Rest = Effect.Effect<void, EngineFailure>

/** Runs the next step of a round after `wait`. */
const after = <A>(wait: Effect.Effect<A, EngineFailure>, step: (result: A) => Rest): Rest =>
  Effect.flatMap(wait, (result) => catching(() => step(result)))

/**
 * Builds one iteration of the loop: it accepts the waiting inputs, then handles at most one `Ready` (a batch
 * of work from the Raft core). The steps follow in order. They are plain functions, because most rounds only
 * pass messages on, and wait for nothing.
 */
export const makeRound = Effect.fnUntraced(function* (machinery: Machinery) {
  const { disks, driver, inHand, inbox, moments, raft, replay } = machinery
  const applier = yield* Applier
  const opening = yield* Boot
  const compaction = yield* LogCompaction
  const store = yield* RaftLogStore
  const turn = yield* TimeSlice.make
  const send = yield* makeSend(machinery)
  const persistAndApply = yield* makePersistAndApply(machinery, turn, send)
  const rotate = yield* makeRotate(machinery)
  let hardState = yield* attempt(store.hardState)

  const accept = (inputs: ReadonlyArray<Input>): Rest => {
    driver.diskWait.roundBegan()
    inHand.take(inputs)
    turn.portion(() => {
      inHand.acceptAll(driver)
      driver.accepted()
    })
    return moments.isAsked ? after(moments.run, handleReady) : handleReady()
  }
  const handleReady = (): Rest => {
    if (!raft.hasReady()) {
      driver.timelines.idled()
      return Effect.void
    }
    const ready = turn.portion(() => raft.ready())
    // If only the commit index has changed, this round usually writes nothing to the log. The new commit
    // index is stored with the next write.
    const termBefore = hardState.term
    hardState = ready.hardState ?? hardState
    driver.timelines.roundStarted(hardState, turn.nowMillis())
    if (ready.mustSync || ready.snapshot !== undefined || ready.committedEntries.length > 0)
      return after(persistAndApply(ready, hardState, termBefore), (count) => advance(ready, count))
    driver.persisted(ready)
    send(ready.messages, hardState)
    return advance(ready, 0)
  }
  const advance = (ready: Ready, appliedCount: number): Rest => {
    raft.advance(ready, appliedCount)
    // From here on, the core may read the next entry, for example to campaign.
    return store.load === undefined ? finish() : after(store.load(applier.position), finish)
  }
  const finish = (): Rest => {
    driver.writer.judgeCandidacy()
    driver.finished()
    replay.progressed()
    compaction.progressed()
    return after(turn.pause, rotateIfWorn)
  }
  const rotateIfWorn = (): Rest => {
    driver.timelines.roundEnded(turn.nowMillis())
    const keyId = driver.keyToRotate()
    return keyId === undefined ? registerIfNeeded() : after(rotate(keyId), registerIfNeeded)
  }
  const registerIfNeeded = (): Rest => {
    const keyId = driver.writer.keyToRegister()
    if (keyId === undefined) return Effect.void
    // `LocalEpochExhausted` cannot happen here: a node that has used up its local epochs has already stepped
    // down.
    return Effect.flatMap(
      Effect.catchTag(
        disks.during("log", opening.epochFor(keyId)),
        "LocalEpochExhausted",
        Effect.die
      ),
      (epoch) => attempt(() => driver.writer.register(keyId, epoch))
    )
  }
  return Effect.suspend(() =>
    after(raft.hasReady() ? Queue.clear(inbox) : Queue.takeAll(inbox), accept)
  )
})

/** Sends the messages of one `Ready`, once everything that they depend on is durable. */
type Send = (messages: ReadonlyArray<Message>, hardState: HardState) => void

const makeSend = ({ sendSnapshot }: Machinery): Effect.Effect<Send, never, Transport> =>
  Effect.map(Transport, (transport): Send => {
    const acks = new RepeatedAcks()
    return (all, { commit }) => {
      const messages = acks.filter(all, commit)
      if (messages.length === 0) return
      transport.send(messages.filter(({ _tag }) => _tag !== "InstallSnapshot"))
      for (const message of messages) if (message._tag === "InstallSnapshot") sendSnapshot(message)
    }
  })

/** Builds the step that persists, sends and applies a `Ready`. It returns how many entries it has applied. */
const makePersistAndApply = Effect.fnUntraced(function* (
  machinery: Machinery,
  turn: TimeSlice.TimeSlice,
  send: Send
) {
  const { disks, driver } = machinery
  const applier = yield* Applier
  const mark = yield* DamageMark
  const transport = yield* Transport
  const apply = yield* makeApply(machinery, turn)
  const install = yield* makeInstall(driver)
  const write = yield* makeWrite(machinery)
  return Effect.fnUntraced(function* (ready: Ready, hardState: HardState, termBefore: Term) {
    const logWrite = { entries: ready.entries, hardState }
    if (ready.snapshot !== undefined) {
      yield* disks.during("state", install(ready.snapshot, hardState))
      mark.clear(...Mark.reasons)
    }
    // The commit index of a removal is stored before anything reveals it. After a crash, this node could
    // otherwise need the vote of a member that the operator has already deleted.
    const commitsRemoval = ready.committedEntries.some(isRemoval)
    if (commitsRemoval) yield* write(logWrite)
    const mustSync = ready.mustSync && !commitsRemoval
    const { durable, rest } = split(ready)
    const early = mustSync && hardState.term === termBefore ? ready.messages.filter(isEarly) : []
    if (early.length > 0) transport.send(early)
    const appliedBefore = applier.position.index
    const appliedCount = () => applier.position.index - appliedBefore
    if (!mustSync) yield* apply(durable)
    else if (durable.length === 0) yield* write(logWrite)
    else yield* together(write(logWrite), apply(durable))
    driver.persisted(ready)
    const late = early.length > 0 ? ready.messages.filter((one) => !isEarly(one)) : ready.messages
    send(late, hardState)
    if (rest.length > 0 && appliedCount() === durable.length) yield* apply(rest)
    return appliedCount()
  })
})

/**
 * Whether a message of a durable term may leave before the round's write. The leader counts itself towards
 * the quorum only after that write (Raft thesis §10.2.1). Heartbeats and reads promise no entry.
 */
const isEarly = ({ _tag }: Message): boolean =>
  _tag === "Append" ||
  _tag === "Heartbeat" ||
  _tag === "HeartbeatResponse" ||
  _tag === "ReadIndex" ||
  _tag === "ReadIndexResponse"

const isMembership = ({ kind }: Entry): boolean => kind === "membership"

const isRemoval = ({ data, kind }: Entry): boolean =>
  kind === "membership" &&
  MembershipChange.decode(data)?.steps.some(({ action }) => action === "remove") === true

/**
 * Splits the committed entries into those that are durable already and those that this round writes.
 * An entry is applied only after it is durable in this node's own log (SPEC §11).
 */
function split({ committedEntries, entries }: Ready) {
  const firstWritten = entries[0]?.index ?? Number.POSITIVE_INFINITY
  const at = committedEntries.findIndex(({ index }) => index >= firstWritten)
  if (at < 0) return { durable: committedEntries, rest: [] }
  return { durable: committedEntries.slice(0, at), rest: committedEntries.slice(at) }
}

/** Runs both effects concurrently. `writing` starts first, so `applying` overlaps the wait for the disk. */
const together = <E, F>(writing: Effect.Effect<void, E>, applying: Effect.Effect<void, F>) =>
  Effect.all([writing, Effect.andThen(Effect.yieldNow, applying)], {
    concurrency: "unbounded",
    discard: true
  })

/**
 * Writes the log durably, and measures how long the disk took. Time during which the event loop was blocked
 * is subtracted, so that a busy thread is not mistaken for a slow disk.
 */
const makeWrite = Effect.fnUntraced(function* ({ disks, driver, held }: Machinery) {
  const clock = yield* Clock.Clock
  const store = yield* RaftLogStore
  const { counters, depths, report } = yield* Telemetry
  const slow = new SlowWrites()
  const nowMillis = () => MonotonicClock.nowMillisUnsafe(clock)
  let waitsSince: number | undefined
  depths.logWaitMillis = () =>
    waitsSince === undefined || driver.isStopped ? 0 : nowMillis() - waitsSince
  return (write: LogWrite) =>
    Effect.suspend(() => {
      const startedAt = nowMillis()
      waitsSince = startedAt
      const heldBefore = held.totalAt(startedAt)
      return Effect.map(disks.during("log", store.persist(write), write.entries), () => {
        driver.patience.wrote(driver.diskWait.writeMillis)
        waitsSince = undefined
        const endedAt = nowMillis()
        driver.timelines.synced(endedAt)
        const heldMillis = held.totalAt(endedAt) - heldBefore
        const millis = Math.max(0, endedAt - startedAt - heldMillis)
        counters.logSyncSeconds.record(millis / 1_000)
        const unreportedCount = slow.toReport({ endedAt, millis })
        if (unreportedCount === undefined) return
        report({ _tag: "LogSyncSlow", millis, entryCount: write.entries.length, unreportedCount })
      })
    })
})

/**
 * Applies committed entries in order, in batches that are called runs (SPEC §11). A run takes a few
 * milliseconds, and never stops halfway through an entry. The callers that proposed a run's entries are
 * answered before the next run starts.
 *
 * A few small entries can be seconds of work, during which no heartbeat is sent or answered. So after one
 * tick, the remaining entries wait for the next round. Changes of the members never wait, so that a node
 * does not act on half of its founding.
 */
const makeApply = Effect.fnUntraced(function* (
  { disks, driver }: Machinery,
  turn: TimeSlice.TimeSlice
) {
  const applier = yield* Applier
  const clock = yield* Clock.Clock
  const keystore = yield* Keystore
  const { groupId } = yield* Boot
  const log = yield* RaftLogStore
  const room = disks.during("state", (yield* StateStore).room)
  const { counters } = yield* Telemetry
  const { tickMillis } = yield* NodeConfig

  return Effect.fnUntraced(function* (entries: ReadonlyArray<Entry>) {
    const endMillis = turn.nowMillis() + tickMillis
    let rest = entries
    let unwrappedFor: LogIndex | undefined
    while (rest.length > 0) {
      yield* room
      const startedAt = clock.monotonicTimeNanosUnsafe()
      const before = applier.sidecar
      const run = yield* attempt(() => turn.portion((isOver) => applier.apply(rest, isOver)))
      const nanos = Number(clock.monotonicTimeNanosUnsafe() - startedAt)
      if (run.outcomes.length > 0) counters.applySeconds.record(nanos / 1e9)
      for (const [offset, outcome] of run.outcomes.entries()) driver.answer(rest[offset]!, outcome)
      for (const keyId of SidecarState.retiredSince(before, applier.sidecar)) {
        keystore.forget?.(keyId)
      }
      if (run.failure !== undefined) return yield* Effect.fail(run.failure)
      rest = rest.slice(run.outcomes.length)
      yield* turn.pause
      if (run.missingFormat !== undefined) yield* log.raiseFormat(run.missingFormat)
      if (run.missingKeys.length === 0) {
        if (turn.nowMillis() >= endMillis && !entries.some(isMembership)) return
        continue
      }
      const { index, term } = rest[0]!
      if (index === unwrappedFor) {
        return yield* RequiredKey.missing(run.missingKeys[0]!.id, { groupId, index, term })
      }
      unwrappedFor = index
      yield* Effect.mapError(
        keystore.unwrap(run.missingKeys),
        ({ message: reason }) => new EncryptionApplyFailed({ groupId, index, term, reason })
      )
    }
  })
})

/**
 * Rotates the raft DEK automatically (SPEC §6). For each DEK, a node keeps a restart counter (the local
 * epoch). A node that has used up its counter cannot seal entries with that DEK, but a new DEK comes with a
 * new counter. So the leader proposes a rotation when a writer's counter nears the limit. It proposes the
 * rotation at the end of a round, and only once for each DEK in a term.
 *
 * The command includes the id of the old DEK, so if two rotations race, only the first takes effect. A
 * failure to generate a DEK, or a lack of room for it, is logged, and the node serves with the old DEK.
 * Proof: `test/layers/encryption/keys/DekRotationByItself.test.ts`.
 */
const makeRotate = Effect.fnUntraced(function* ({ driver, replay }: Machinery) {
  const applier = yield* Applier
  const drawKey = yield* DekRotation.makeDrawn
  const { report } = yield* Telemetry
  const drawSuccessor = Effect.fnUntraced(function* (replaces: KeyId) {
    const request = { purpose: "raft", replaces } as const
    const decision = Rotation.decide({ sidecar: applier.sidecar, isBarrierClosed: false }, request)
    return yield* decision._tag === "Refused" ? Effect.fail(decision.refusal) : drawKey(request)
  })
  return (keyId: KeyId) =>
    Effect.matchEffect(drawSuccessor(keyId), {
      onSuccess: ({ body }) => attempt(() => driver.rotate(body)),
      onFailure: ({ message: reason }) =>
        Effect.sync(() => {
          report({ _tag: "DekNotRotated", keyId, reason })
          driver.leadership.rotationEnded(driver.leadership.term)
          replay.progressed()
        })
    })
})
