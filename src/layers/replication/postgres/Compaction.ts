/**
 * Compacts a log in a database. A snapshot is saved in the database first, so that any other process can
 * start from that snapshot (SPEC §25).
 *
 * Proof: `test/layers/node/SharedNode.test.ts`, `test/layers/node/SharedCompaction.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { GroupId } from "../../../domain/Ids.ts"
import * as Compaction from "../../../domain/replication/log/Compaction.ts"
import { NodeConfig, type NodeSettingsInput } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { compactAll, LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { isInDatabase, SharedLead } from "../../../services/replication/SharedLead.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as LogCompactionLive from "../engine/LogCompactionLive.ts"
import * as Following from "./Following.ts"
import * as Scrub from "./Scrub.ts"
import * as Snapshot from "./Snapshot.ts"

export interface Options {
  readonly groupId: GroupId
  readonly settings?: NodeSettingsInput | undefined
  /** Keeps the limit in entries from growing with the snapshot, although `settings` has no limit. */
  readonly isEntryLimitFixed?: boolean | undefined
}

/** A program that sets one of the limits gets exactly the limits of the settings. */
const hasOwnLimits = ({ settings }: Options): boolean =>
  (settings?.compactionBytes ?? settings?.compactionEntries ?? settings?.compactionTailEntries) !==
  undefined

const saveSnapshot = (groupId: GroupId) =>
  SharedLead.use(({ keep }) => keep(Snapshot.take(groupId))).pipe(
    Snapshot.failOnDamage,
    Effect.scoped
  )

const make = Effect.fnUntraced(function* (options: Options) {
  const { groupId } = options
  const lead = yield* SharedLead
  const { failed, release, snapshotBytes } = lead
  const applied = yield* AppliedState
  const context = yield* Effect.context<SharedLead | Snapshot.Needs>()
  const before = Effect.provideContext(saveSnapshot(groupId), context)
  const polls = yield* Following.makePolls
  const openedAt = (yield* RaftLogStore).reader.lastIndex()
  const followsData = () => !hasOwnLimits(options) && isInDatabase(lead)
  const compaction = yield* LogCompactionLive.make({
    groupId,
    before,
    delay: Effect.suspend(() => (followsData() ? polls.awaitNext : Effect.void)),
    adapt: (limits) => {
      if (!followsData()) return limits
      const adapted = Compaction.inDatabase(limits, snapshotBytes()!)
      return options.isEntryLimitFixed ? { ...adapted, entriesMax: limits.entriesMax } : adapted
    }
  })
  return LogCompaction.of({
    ...compaction,
    progressed: () => {
      release(applied.position.index)
      polls.appended()
      // A snapshot would slow the replay down, and be outdated at its end.
      if (applied.position.index > openedAt) compaction.progressed()
    },
    // The engine watches `failed`, so it stops as soon as this process is no longer the leader of the log.
    failed: Effect.raceFirst(compaction.failed, failed)
  })
})

export const layer = (options: Options) =>
  Layer.provideMerge(Scrub.layer, Layer.effect(LogCompaction, make(options)))

/**
 * Compacts a log that has grown far past its limit, before a program uses it. Otherwise, processes that
 * close the log soon after they open it would interrupt every compaction.
 */
export const catchUp = Effect.fnUntraced(function* (options: Options) {
  const { bytes, reader } = yield* RaftLogStore
  const { snapshotBytes } = yield* SharedLead
  const { compactionBytes, compactionEntries, compactionTailEntries } = yield* NodeConfig
  const entryCount = reader.lastIndex() - reader.firstIndex() + 1
  const isAllowed =
    hasOwnLimits(options) &&
    bytes() <= 2 * compactionBytes &&
    entryCount <= 2 * Math.max(compactionEntries, compactionTailEntries)
  const isOverdue = bytes() > 2 * Compaction.databaseBytesMax(snapshotBytes() ?? 0)
  if (!isOverdue || isAllowed || (yield* RaftEngine).halted() !== undefined) return
  yield* (yield* StateStore).flush
  // Save first: damage would halt the node in a requested compaction, but a damaged state must still open.
  yield* saveSnapshot(options.groupId).pipe(
    Effect.andThen(compactAll),
    Effect.catchTag("StateDamaged", () => Effect.void)
  )
})
