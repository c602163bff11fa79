/**
 * The log of a node in a database, over a state that is on this machine (SPEC §25).
 *
 * That state may be of an earlier opening, of which the log still has all that follows; otherwise it is put
 * in place from the newest snapshot beside the log. What must never happen: a node without what its log has
 * forgotten; one that goes on from what the database has lost. Proof: `test/layers/node/SharedNode.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import { SharedLogNotSealed } from "../../domain/database-log/SharedLogNotSealed.ts"
import type { GroupId } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as LocalRecord from "../../domain/log/LocalRecord.ts"
import * as Position from "../../domain/raft/Position.ts"
import { SettingRefused } from "../../domain/SettingRefused.ts"
import { movedFormat } from "../../domain/state/Errors.ts"
import { SharedLead } from "../../services/database-log/SharedLead.ts"
import { SharedLog, type Snapshot } from "../../services/database-log/SharedLog.ts"
import { PlantedBug, SharedSealing } from "../../services/database-log/SharedSealing.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as SnapshotInstall from "../engine/SnapshotInstall.ts"
import { attempt } from "../SynchronousFailure.ts"
import * as LogEnvironment from "../storage/LogEnvironment.ts"
import * as LedLog from "./LedLog.ts"
import { patiently } from "./Patience.ts"
import * as SharedLeadLive from "./SharedLeadLive.ts"
import * as SharedSnapshot from "./Snapshot.ts"

/** Returns the newest snapshot, and records what the database holds. The restore uses this same snapshot. */
const inspect = Effect.fnUntraced(function* (log: LedLog.LedLog) {
  const shared = yield* SharedLog
  const { mode, stored } = yield* SharedSealing
  stored.firstIndex = log.tables.extent()?.first ?? log.lastIndex + 1
  const snapshot = yield* patiently(shared, shared.snapshot)
  if (snapshot === undefined) return undefined
  const isSealed = yield* patiently(shared, SharedSnapshot.isFile(snapshot.bytes))
  stored.hasSealedSnapshot = isSealed
  if (mode === "required" && !isSealed && (yield* PlantedBug) !== "acceptsPlaintextSnapshot") {
    return yield* new SharedLogNotSealed({ reason: "plaintextSnapshot" })
  }
  return snapshot
})

/** Replaces the state on this machine with the snapshot. */
const restored = Effect.fnUntraced(function* <E>(
  groupId: GroupId,
  { tables }: LedLog.LedLog,
  snapshot: Snapshot<E> | undefined
) {
  const record = tables.record("local")
  invariant(snapshot !== undefined && record !== undefined, "a log forgets what a snapshot has")
  const { admitted } = Result.getOrThrow(LocalRecord.decode(groupId, record))
  invariant(admitted !== undefined, "a log that has entries belongs to a cluster")
  const { clusterId } = admitted
  const { hasSealedSnapshot } = (yield* SharedSealing).stored
  const bytes = hasSealedSnapshot ? yield* SharedSnapshot.unseal(snapshot.bytes) : snapshot.bytes
  const received = yield* SnapshotInstall.receive({ groupId, clusterId }, bytes)
  yield* SnapshotInstall.install(received)
})

/** The log goes on after what the state has; what the state has seen is still there. */
const reconciled = Effect.fnUntraced(function* (groupId: GroupId, log: LedLog.LedLog) {
  const snapshot = yield* inspect(log)
  const { durable } = yield* StateStore
  const applied = yield* Effect.fromResult(ReplicatedState.appliedOf(durable, groupId))
  const after = {
    term: applied?.term ?? Position.noTerm,
    index: applied?.index ?? Position.noIndex
  }
  yield* Effect.catchTag(log.confirm(after), "SharedLogTrimmed", () =>
    Effect.scoped(restored(groupId, log, snapshot))
  )
})

const makeIsOfDirectory = (groupId: GroupId, local: RaftLogStore["Service"]) =>
  Effect.map(LocalStore, ({ read }) => (record: Uint8Array | undefined) => {
    if (local.format() !== movedFormat || record === undefined) return false
    const { incarnation } = Result.getOrThrow(LocalRecord.decode(groupId, record))
    return incarnation === read()?.incarnation
  })

const opened = Effect.fnUntraced(function* (groupId: GroupId) {
  /** Has no entries: it says which state on this machine counts. */
  const local = yield* RaftLogStore
  // A snapshot from the database would replace the only state of that other log.
  if (local.format() !== movedFormat && (yield* attempt((yield* LocalStore).read)) !== undefined) {
    const expected =
      "a directory without a log of its own; choose an empty one, or open this one with MovableNode"
    return yield* new SettingRefused({ setting: "directory", reason: "invalid", expected })
  }
  const generation = () => local.snapshotPointer().generation
  const isOfDirectory = yield* makeIsOfDirectory(groupId, local)
  const log = yield* LedLog.open({ groupId, generation, isOfDirectory })
  yield* reconciled(groupId, log)
  const lead = yield* SharedLeadLive.make(log)
  const context = yield* LogEnvironment.make(groupId, log.tables)
  const store = Context.get(context, RaftLogStore)
  const ofBoth = RaftLogStore.of({
    ...store,
    replaceState: (generation) =>
      Effect.andThen(local.replaceState(generation), store.replaceState(generation))
  })
  return Context.make(SharedLead, lead).pipe(
    Context.merge(context),
    Context.add(RaftLogStore, ofBoth)
  )
})

/** Leads the log from when it is built. Requires the stores of this machine, and stands in for their log. */
export const layer = ({ groupId }: { readonly groupId: GroupId }) =>
  Layer.effectContext(opened(groupId))
