/**
 * Scrubs this node's files while the node keeps serving. A scrub compacts the Raft log, and then copies the
 * state and the log into new files (SPEC §18).
 *
 * Nothing can be written to the log while the log is being copied. So the log is copied last, after
 * compaction has made it short. A log in a database is compacted only in that last step, because each of its
 * compactions uploads the whole state.
 *
 * The node first catches up with the leader, because a copy of an outdated state would hold values that the
 * cluster has already replaced. A busy node falls behind during each copy, and catches up after it. The scrub
 * succeeds only when the old state file is gone.
 *
 * Before the scrub starts, the leader checks that no member still needs the log entries that the scrub
 * discards. If the node to be scrubbed is the leader, it first tries to transfer the leadership.
 * Proof: `test/layers/encryption/cleanup/Scrub.test.ts`,
 * `test/layers/encryption/cleanup/ScrubOldFiles.test.ts`,
 * `test/layers/server/forwarding/ClusterScrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */

import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Semaphore from "effect/Semaphore"
import { Counters } from "../../../domain/base/telemetry/Counters.ts"
import { keyIdOf } from "../../../domain/encryption/audit/EntrySealing.ts"
import * as NameSealing from "../../../domain/encryption/names/NameSealing.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import {
  ScrubNotDone,
  ScrubSpaceLow,
  ScrubTooEarly
} from "../../../domain/encryption/scrub/Errors.ts"
import * as ScrubPlan from "../../../domain/encryption/scrub/ScrubPlan.ts"
import type { LogIndex, NodeName } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import { freeingMarkOf } from "../../../domain/replication/engine/SpaceBudget.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { successorOf } from "../../../domain/replication/raft/Successor.ts"
import * as RoomEstimate from "../../../domain/replication/snapshot/RoomEstimate.ts"
import * as RowCopy from "../../../domain/replication/snapshot/RowCopy.ts"
import type { Verify } from "../../../domain/replication/snapshot/StateCopy.ts"
import * as RewriteRecord from "../../../domain/storage/RewriteRecord.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Scrub, type ScrubFailure } from "../../../services/encryption/Scrub.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import type { EngineFailure } from "../../../services/replication/EngineFailure.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import { LeftoverFiles } from "../../../services/storage/LeftoverFiles.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import { OpenFiles, requireAttached } from "../../../services/storage/OpenFiles.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as ScrubCatchUp from "./ScrubCatchUp.ts"
import * as ScrubRoom from "./ScrubRoom.ts"
import * as StateScrub from "./StateScrub.ts"

/** Like `ScrubRoom.spareBytes`, above the mark for deletes. The copy of the log fits below that mark. */
const freeingSpareBytes = 16 * Limits.mebibyte

/** How often a scrub starts again, because the node fell so far behind that it needed a snapshot. */
const restartsMax = 3

/** How long a scrub waits for the readers of the old state file to finish. */
const removalMillisMax = 60_000

const make = Effect.gen(function* () {
  const { nodeName } = yield* Boot
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const log = yield* RaftLogStore
  const room = yield* ScrubRoom.make
  const store = yield* StateStore
  const catchUp = yield* ScrubCatchUp.make
  const leftovers = yield* LeftoverFiles
  const steps = yield* makeSteps(catchUp)
  const { counters, report } = yield* Telemetry
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const scrubLock = yield* Semaphore.make(1)

  const cutoverIndex = () => sidecar.state().raftEnvelopeCutoverIndex
  const scrubIndices = () => ({
    log: log.writtenAnew() ?? Position.noIndex,
    state: store.writtenAnew() ?? Position.noIndex
  })
  const mayKeepNames = () => NameSealing.mayKeepNames(applied.members.level, store.names())
  const readiness = (): ScrubPlan.Readiness => ({
    isClean:
      !mayKeepNames() &&
      !RewriteRecord.awaitsCopy(applied.resealing, store.writtenAnew) &&
      (applied.members.isSealedFromStart ||
        ScrubPlan.isClean(scrubIndices(), {
          cutoverIndex: cutoverIndex(),
          // `clearUntil` is the log index at which the first rewrite ended. A later state file holds no
          // plaintext. If no rewrite has ended yet, use the cutover index instead.
          sealedSince: applied.resealing?.clearUntil || cutoverIndex()
        })),
    ...(mayKeepNames() ? { sealsNames: true } : {}),
    writtenAnew: scrubIndices(),
    neededBytes: ScrubRoom.spareBytes + RoomEstimate.copyBytesOf(store.sizeOf().usedBytes),
    freeBytes: room.freeBytes(),
    ...(counters.snapshotSavedAtMillis === 0
      ? {}
      : { savedAtMillis: counters.snapshotSavedAtMillis })
  })
  /** Returns the plaintext that can be in the files, if the state file was created at `stateIndex`. */
  const staysAfter = (stateIndex: LogIndex): ReadonlyArray<ScrubPlan.PlaintextKind> => {
    const { isSealedFromStart, level } = applied.members
    const clearUntil = applied.resealing?.clearUntil ?? 0
    const canStay = {
      values: !isSealedFromStart && (clearUntil === 0 || stateIndex < clearUntil),
      names: level < Level.sealedNames || mayKeepNames(),
      nodeKey: identity?.sealing?.isPlaintext?.() === true
    }
    return ScrubPlan.plaintextKinds.filter((kind) => canStay[kind])
  }
  const answer = (wasClean: boolean) => {
    const { log: logIndex, state: stateIndex } = scrubIndices()
    return { wasClean, logIndex, stateIndex, stays: staysAfter(stateIndex) }
  }
  /** Emptying a large file takes many syncs. So it gets more time, the longer the copy took on this disk. */
  const removeOld = Effect.fnUntraced(function* (copyMillis: number) {
    const hasDamaged = (yield* leftovers.read).some(({ path }) => /^state.damaged$/.test(path))
    const removal = removeOldStates(store, nodeName, removalMillisMax + copyMillis)
    yield* ScrubCatchUp.showWait(counters, "readers", removal)
    return hasDamaged ? { removedDamaged: true } : {}
  })
  const requireSpareRoom = Effect.flatMap(room.ofCopy, (copyBytes) => {
    const [neededBytes, freeBytes] = [ScrubRoom.spareBytes + copyBytes, room.freeBytes()]
    return freeBytes < neededBytes
      ? Effect.fail(new ScrubSpaceLow({ nodeName, neededBytes, freeBytes }))
      : Effect.void
  })
  const scrub = Effect.fnUntraced(function* (through: LogIndex) {
    yield* requireSpareRoom
    yield* steps.trimLog(through)
    const copyMillis = yield* steps.copyState(false)
    yield* steps.copyLog(through)
    return yield* removeOld(copyMillis)
  })
  /** The log comes last, so that the files do not count as renewed while an old state file remains. */
  const renew = Effect.fnUntraced(function* (through: LogIndex) {
    yield* steps.trimLog(through)
    yield* steps.requireRoom(through, (yield* room.ofCopy) + freeingSpareBytes)
    const copyMillis = yield* steps.copyState(true)
    return yield* Effect.tap(removeOld(copyMillis), steps.copyLog(through))
  })
  const attempt = Effect.fnUntraced(function* ({ again, through }: ScrubPlan.Request) {
    yield* steps.requireFiles
    yield* catchUp.before
    const state = sidecar.state()
    const raftKey = SidecarState.keyOf(state, state.active.raft)
    const from = ScrubPlan.forgottenThrough(cutoverIndex(), raftKey?.createdIndex ?? cutoverIndex())
    const { resealing } = applied
    const until = applied.position.index
    if (through === undefined && from === 0) return yield* new ScrubTooEarly({})
    if ((through ?? 0) > until) return yield* new ScrubNotDone({ nodeName, reason: "behind" })
    const isClean =
      through === undefined ? readiness().isClean : ScrubPlan.isRenewed(scrubIndices(), through)
    if (isClean && !again) return { ...answer(true), ...(yield* removeOld(0)) }
    // A log in a database cannot read its applied entries here, and its scrub removes all of them anyway.
    const needsNoSearch = from === 0 || log.compactsAnew?.() === true
    const last = needsNoSearch ? from : lastUnderOldKey(log.reader, { from, until, raftKey })
    const removal = yield* through === undefined
      ? scrub(
          RewriteRecord.isLeftToCopies(resealing)
            ? Position.larger(last, resealing.begunIndex)
            : last
        )
      : renew(Position.larger(last, through))
    const result = answer(false)
    report({ _tag: "Scrubbed", logIndex: result.logIndex, stateIndex: result.stateIndex })
    yield* catchUp.after
    return { ...result, ...removal }
  })
  const behind = () => Effect.fail(new ScrubNotDone({ nodeName, reason: "behind" }))
  const run = (request: ScrubPlan.Request) =>
    attempt(request).pipe(
      Effect.retry({ while: ({ _tag }) => _tag === "Replaced", times: restartsMax }),
      Effect.catchTag("Replaced", behind)
    )

  const addChecksums = Effect.suspend(() => {
    if (applied.members.level < Level.rowChecksums || store.hasChecksums()) return Effect.void
    return Effect.andThen(requireSpareRoom, steps.copyState(false))
  }).pipe(
    Effect.catchTags({ Replaced: behind, ScrubSpaceLow: () => Effect.void }),
    scrubLock.withPermitsIfAvailable(1),
    Effect.catch(({ message }) => Effect.logWarning(`no checksums were added: ${message}`)),
    Effect.asVoid
  )

  return Scrub.of({
    readiness,
    addChecksums,
    room: Effect.fnUntraced(function* () {
      const answer = yield* room.ofEncryption(readiness().isClean)
      // A running scrub holds space that it will return.
      const isIdle = Option.isSome(yield* scrubLock.withPermitsIfAvailable(1)(Effect.void))
      return isIdle || answer.room === undefined ? answer : { reason: "scrubbing" }
    }),
    run: (request) =>
      Effect.flatMap(scrubLock.withPermitsIfAvailable(1)(run(request)), Effect.fromOption).pipe(
        Effect.catchTag("NoSuchElementError", () =>
          Effect.fail(new ScrubNotDone({ nodeName, reason: "inProgress" }))
        )
      )
  })
})

/** Waits until no replaced state file is left on the disk. */
const removeOldStates = (
  store: StateStore["Service"],
  nodeName: NodeName,
  duration: number
): Effect.Effect<void, ScrubNotDone> => {
  const notDone = (detail: string) => new ScrubNotDone({ nodeName, reason: "disk", detail })
  const stillRead =
    "a backup, an audit or a snapshot transfer still reads the old state file, or the disk is slow to remove it; run the command again later"
  return RunningClock.timeoutOrElse(
    Effect.mapError(store.removeOld, ({ message }) => notDone(message)),
    { duration, orElse: () => Effect.fail(notDone(stillRead)) }
  )
}

interface Span {
  /** The index of the entry that created the active raft key, or the cutover index if that is higher. */
  readonly from: LogIndex
  readonly until: LogIndex
  readonly raftKey: SidecarState.WrappedKey | undefined
}

const pageBytesMax = 256 * 1024

/**
 * Returns the index of the last log entry that is sealed with an old raft key. This index can be higher than
 * the index of the key rotation, because writes that were already in flight still use the old key.
 */
function lastUnderOldKey(
  log: Pick<RaftLogStore["Service"]["reader"], "entries" | "firstIndex">,
  { from, raftKey, until }: Span
): LogIndex {
  let through = from
  for (let next = Position.larger(Position.after(from), log.firstIndex()); next <= until; ) {
    const entries = log.entries(next, Position.after(until), pageBytesMax)
    for (const entry of entries) {
      if (entry.kind !== "normal") continue
      if (keyIdOf(entry) === raftKey?.id) return through
      through = entry.index
    }
    next = Position.plus(next, Math.max(1, entries.length))
  }
  return through
}

/** Builds the steps of a scrub. It is safe to stop after any step, because the next attempt starts over. */
const makeSteps = Effect.fnUntraced(function* (catchUp: ScrubCatchUp.ScrubCatchUp) {
  const compaction = yield* LogCompaction
  const engine = yield* RaftEngine
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const { groupId, nodeName } = yield* Boot
  const mark = yield* DamageMark
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const space = yield* FreeSpace
  const { get: keys } = yield* Keystore
  const markBytes = freeingMarkOf(yield* NodeConfig)
  const telemetry = yield* Telemetry
  const { passes } = telemetry.counters
  const nowMillis = yield* MonotonicClock.now
  const context = Context.make(RaftEngine, engine).pipe(
    Context.add(RaftLogStore, log),
    Context.add(StateStore, store)
  )
  /** Passes a storage failure to the engine, which then stops the node. */
  const orStopped = <A>(write: Effect.Effect<A, EngineFailure>): Effect.Effect<A, NodeStopped> =>
    Effect.catch(write, (failure) => engine.betweenRounds(Effect.fail(failure)))
  /**
   * Transfers the leadership if this node is the leader. If no member can take over, this node stays the
   * leader, and its clients see a short pause.
   */
  const handOver = Effect.suspend(() => {
    const successor = successorOf(engine.status())
    return successor === undefined
      ? Effect.void
      : Effect.ignore(engine.transferLeadership(successor))
  })
  const notDone = (reason: ScrubNotDone["reason"], detail?: string) =>
    new ScrubNotDone({ nodeName, reason, ...(detail === undefined ? {} : { detail }) })
  const requireFiles = requireAttached(yield* OpenFiles, (detail) => notDone("disk", detail))
  const counters = new Counters()
  /** Copies rows that were just read from the latest state. */
  const verify: Verify = () => {
    const { resealing, revision } = applied
    const reading = { counters, groupId, keys, revision, sidecar: sidecar.state() }
    return RowCopy.copyOf(reading, resealing)
  }
  /** Copies the state, and publishes the progress in the telemetry counters. */
  const copyRows = Effect.fnUntraced(function* (isFreeing: boolean) {
    const { position, resealing } = applied
    const isSealing = RewriteRecord.awaitsCopy(resealing, store.writtenAnew)
    const rowCount = mark.unlessDamaged(() => store.sizeOf().rowCount) ?? 0
    let seenCount = 0
    const addProgress = (count: number) => {
      seenCount += count
      passes.scrub = { seenCount, rowCount }
    }
    addProgress(0)
    telemetry.counters.scrubBegan = { index: position.index, atMillis: nowMillis() }
    yield* Effect.ensuring(
      StateScrub.renew(groupId, addProgress, verify, isFreeing),
      Effect.sync(() => delete passes.scrub)
    )
    if (!isSealing || resealing === undefined) return
    telemetry.report({
      _tag: "RewriteEnded",
      keyId: resealing.keyId,
      index: resealing.endedIndex,
      seenCount
    })
  })
  /** Returns how many milliseconds the copy took. */
  const copyState = (
    isFreeing: boolean
  ): Effect.Effect<number, ScrubFailure | StateScrub.Replaced> =>
    Effect.timed(copyRows(isFreeing)).pipe(
      Effect.map(([duration]) => Duration.toMillis(duration)),
      Effect.provideContext(context),
      Effect.catchTags({
        DataDirectoryFailure: ({ message }) => Effect.fail(notDone("disk", message)),
        RecordCorrupted: (failure) => orStopped(Effect.fail(failure)),
        SpaceLow: ({ message }) => Effect.fail(notDone("disk", message)),
        StateDamaged: ({ detail }) => {
          mark.set("read")
          return Effect.fail(
            new ScrubNotDone({ nodeName, reason: "disk", detail, isDamaged: true })
          )
        },
        StateWriteFailure: (failure) => orStopped(Effect.fail(failure))
      })
    )
  const trimLog = Effect.fnUntraced(function* (through: LogIndex) {
    yield* handOver
    yield* orStopped(store.flush)
    if (!log.compactsAnew?.()) yield* orStopped(compaction.forget(through))
  })
  const copyLog = Effect.fnUntraced(function* (through: LogIndex) {
    yield* handOver
    if (!log.compactsAnew?.()) {
      // No compaction removes the entries that this node has yet to apply.
      const compact = orStopped(Effect.andThen(store.flush, compaction.forget(through)))
      yield* catchUp.untilLogFits(Effect.map(compact, log.bytes))
    }
    yield* orStopped(log.writeAnew)
    yield* requireFiles
  })
  const freeBytes = () => Math.max(0, space.freeBytes() - markBytes)
  /** Requires room for a copy of the state. On a full disk, replacing the log file first may make it. */
  const requireRoom = Effect.fnUntraced(function* (through: LogIndex, neededBytes: number) {
    if (freeBytes() >= neededBytes) return
    if (space.shortage(2 * log.bytes() + freeingSpareBytes) === undefined) yield* copyLog(through)
    if (freeBytes() >= neededBytes) return
    return yield* new ScrubSpaceLow({ nodeName, neededBytes, freeBytes: freeBytes() })
  })
  return { copyLog, copyState, requireFiles, requireRoom, trimLog }
})

export const layer = Layer.effect(Scrub, make)
