/**
 * Opens the storage of a node that keeps its log in a database and its state on the local disk (SPEC §25).
 *
 * The local state is reused if the log still has all entries that the state has not applied yet. If some of
 * those entries were trimmed, the state is restored from the newest snapshot. If the database has lost an
 * entry that the state has applied, the node refuses to start.
 * Proof: `test/layers/node/SharedNode.test.ts`.
 */

import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { GroupId } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as LocalRecord from "../../../domain/replication/log/LocalRecord.ts"
import * as Note from "../../../domain/replication/log/Note.ts"
import { SharedLogNotSealed } from "../../../domain/replication/postgres/Errors.ts"
import type * as Position from "../../../domain/replication/raft/Position.ts"
import { SettingRefused } from "../../../domain/SettingRefused.ts"
import { movedFormat } from "../../../domain/storage/Errors.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { CacheWatch } from "../../../services/replication/CacheWatch.ts"
import { SharedLead } from "../../../services/replication/SharedLead.ts"
import { SharedLog, type Snapshot } from "../../../services/replication/SharedLog.ts"
import { SharedSealing } from "../../../services/replication/SharedSealing.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as LogEnvironment from "../../storage/LogEnvironment.ts"
import * as SnapshotInstall from "../engine/SnapshotInstall.ts"
import { retryWhileUnavailable } from "./CallDeadline.ts"
import * as LeaderLog from "./LeaderLog.ts"
import * as MovedDirectory from "./MovedDirectory.ts"
import { newHead } from "./Rules.ts"
import * as SharedLeadLive from "./SharedLeadLive.ts"
import * as SharedSnapshot from "./Snapshot.ts"

/**
 * Finds out where the log starts and whether the log's snapshot is sealed. Saves both facts in
 * `SharedSealing.stored`. Returns the snapshot, so that a restore uses exactly the snapshot that was checked.
 */
const inspect = Effect.fnUntraced(function* (log: LeaderLog.LeaderLog) {
  const shared = yield* SharedLog
  const { mode, stored } = yield* SharedSealing
  stored.firstIndex = log.tables.extent()?.first ?? log.lastIndex + 1
  const snapshot = yield* retryWhileUnavailable(shared, shared.snapshot)
  if (snapshot === undefined) return undefined
  // Only a newer leader can have saved such a snapshot, so this read fails.
  if (snapshot.at.index > log.lastIndex) yield* log.confirm(snapshot.at)
  log.snapshotBytes = snapshot.size ?? 0
  const isSealed = yield* retryWhileUnavailable(shared, SharedSnapshot.isFile(snapshot.bytes))
  stored.hasSealedSnapshot = isSealed
  if (mode === "required" && !isSealed) {
    return yield* new SharedLogNotSealed({ reason: "plaintextSnapshot" })
  }
  return snapshot
})

/** Writes the snapshot beside the state on this machine. */
const stageSnapshot = Effect.fnUntraced(function* <E>(
  groupId: GroupId,
  { tables }: LeaderLog.LeaderLog,
  snapshot: Snapshot<E> | undefined,
  { isLastCopy }: { readonly isLastCopy: boolean }
) {
  const record = tables.record("local")
  invariant(
    snapshot !== undefined && record !== undefined,
    "a trimmed log has a snapshot and a local record"
  )
  const { admitted } = Result.getOrThrow(LocalRecord.decode(groupId, record))
  invariant(admitted !== undefined, "a log that has entries belongs to a cluster")
  const { clusterId } = admitted
  const { hasSealedSnapshot } = (yield* SharedSealing).stored
  const bytes = hasSealedSnapshot ? yield* SharedSnapshot.unseal(snapshot.bytes) : snapshot.bytes
  const keystore = yield* Keystore
  return yield* SnapshotInstall.receive({ groupId, clusterId, keystore, isLastCopy }, bytes)
})

/**
 * Replaces a damaged state with the snapshot, or with an empty state if the log is whole. The engine then
 * replays the log. If the snapshot is damaged too, the state and its mark stay.
 */
const rebuildState = Effect.fnUntraced(function* <E>(
  groupId: GroupId,
  log: LeaderLog.LeaderLog,
  snapshot: Snapshot<E> | undefined
) {
  const local = yield* RaftLogStore
  const store = yield* StateStore
  const staging =
    snapshot === undefined
      ? yield* Effect.tap(store.stage, ({ complete }) => complete)
      : (yield* stageSnapshot(groupId, log, snapshot, { isLastCopy: false })).staging
  yield* store.install(staging, local.replaceState(staging.generation))
  yield* (yield* LocalStore).writeNote(Note.damage, undefined)
  yield* Effect.logWarning("the state was damaged, so it is rebuilt from the database")
}, Effect.scoped)

/**
 * Checks that the last locally applied entry is still in the database. If the log has been trimmed past that
 * entry, restores the state from the snapshot.
 */
const reconcileState = Effect.fnUntraced(function* (
  groupId: GroupId,
  log: LeaderLog.LeaderLog,
  applied: Position.Position
) {
  const snapshot = yield* inspect(log)
  yield* Effect.catchTag(log.confirm(applied), "SharedLogTrimmed", () =>
    stageSnapshot(groupId, log, snapshot, { isLastCopy: true }).pipe(
      Effect.flatMap(SnapshotInstall.install),
      Effect.scoped
    )
  )
  const { readNote } = yield* LocalStore
  const isMarked = Result.getOrElse(
    Result.try(() => readNote(Note.damage) !== undefined),
    () => true
  )
  if (!isMarked) return
  yield* Effect.catchTag(
    rebuildState(groupId, log, snapshot),
    ["SnapshotCorrupted", "SpaceLow"],
    ({ message }) =>
      Effect.logWarning(`the damaged state cannot be rebuilt from the database: ${message}`)
  )
})

const makeIsOfDirectory = (groupId: GroupId, local: RaftLogStore["Service"]) =>
  Effect.map(LocalStore, ({ read }) => (record: Uint8Array | undefined) => {
    if (local.format() !== movedFormat || record === undefined) return false
    const { incarnation } = Result.getOrThrow(LocalRecord.decode(groupId, record))
    return incarnation === read()?.incarnation
  })

const open = Effect.fnUntraced(function* (groupId: GroupId) {
  /** The local log has no entries. It only records which state directory (generation) is current. */
  const local = yield* RaftLogStore
  // Refuse a directory that has its own log, because a snapshot from the database would overwrite the state
  // in that directory.
  if (
    local.format() !== movedFormat &&
    (yield* attempt((yield* LocalStore).read))?.admitted !== undefined
  ) {
    const expected =
      "a directory without a log, but this directory already has its own log. Choose an empty directory, or open this directory with MovableNode"
    return yield* new SettingRefused({ setting: "directory", reason: "invalid", expected })
  }
  const watch = yield* CacheWatch
  watch(yield* StateStore)
  const generation = () => local.snapshotPointer().generation
  const isOfDirectory = yield* makeIsOfDirectory(groupId, local)
  const { durable } = yield* StateStore
  const { index, term } =
    (yield* Effect.fromResult(ReplicatedState.appliedOf(durable, groupId))) ?? newHead.last
  const log = yield* LeaderLog.open({ groupId, generation, isOfDirectory }, index)
  yield* reconcileState(groupId, log, { term, index })
  const lead = yield* SharedLeadLive.make(log)
  const context = yield* LogEnvironment.make(groupId, log.tables)
  const store = Context.get(context, RaftLogStore)
  const combinedStore = RaftLogStore.of({
    ...store,
    isInMemory: (yield* SharedLog).isInMemory,
    ...(local.format() === movedFormat && (yield* MovedDirectory.scrubOf(store, local))),
    replaceState: (generation) =>
      Effect.andThen(local.replaceState(generation), store.replaceState(generation))
  })
  // Notes describe this machine, so they stay in its directory.
  const { readNote, writeNote } = yield* LocalStore
  return Context.make(SharedLead, lead).pipe(
    Context.merge(context),
    Context.add(LocalStore, { ...Context.get(context, LocalStore), readNote, writeNote }),
    Context.add(RaftLogStore, combinedStore)
  )
})

/** Takes over the log in the database, and provides it as `RaftLogStore` instead of the log on disk. */
export const layer = ({ groupId }: { readonly groupId: GroupId }) =>
  Layer.effectContext(open(groupId))
