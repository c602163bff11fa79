/**
 * Compacts the log in a fiber of its own, so that compaction never delays the engine's loop (SPEC §16).
 *
 * An entry is removed only after its effects on the state are flushed to disk. Applying the entry is not
 * enough: a crash can lose unflushed changes, and the node then needs the entry to apply them again. When a
 * KEK is added or removed, compaction removes all entries up to that change.
 * Proof: `test/layers/replication/engine/LogCompaction.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import type { SidecarInconsistent } from "../../../domain/encryption/Errors.ts"
import type { GroupId, LogIndex } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as Compaction from "../../../domain/replication/log/Compaction.ts"
import { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { StateDamaged } from "../../../domain/replication/snapshot/Errors.ts"
import type { StateWriteFailure } from "../../../domain/storage/Errors.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"

export interface Options {
  readonly groupId: GroupId
  /** Runs before each compaction. After `StateDamaged`, the entries are kept for a rebuild. */
  readonly before?: Effect.Effect<void, LogWriteFailure | StateDamaged> | undefined
  /** Runs after `before`, but only while no caller waits for a compaction. */
  readonly delay?: Effect.Effect<void> | undefined
  /** Returns the limits that apply now, given the limits of the settings. */
  readonly adapt?: (limits: Compaction.CompactionLimits) => Compaction.CompactionLimits
}

const damagePauseMillis = 1_000

export const make = Effect.fnUntraced(function* (options: Options) {
  const { adapt, before = Effect.void, delay, groupId } = options
  const config = yield* NodeConfig
  const { bytes, compact, reader } = yield* RaftLogStore
  const { durable, flush } = yield* StateStore
  const sidecar = yield* Sidecar
  const mark = yield* DamageMark
  const { obstacle } = yield* Rebuilds
  const configured: Compaction.CompactionLimits = {
    entriesMax: config.compactionEntries,
    bytesMax: config.compactionBytes,
    tailEntries: config.compactionTailEntries
  }
  const holds = new Set<{ readonly index: LogIndex; readonly spareBytes: number }>()
  const limits = (): Compaction.CompactionLimits => {
    const usual = adapt?.(configured) ?? configured
    if (holds.size === 0) return usual
    const spareBytes = Math.max(...Array.from(holds, (hold) => hold.spareBytes))
    return { ...usual, bytesMax: usual.bytesMax + spareBytes }
  }
  /** A damaged member sends no snapshot, so the last sound member may need its entries to catch up. */
  const keepsAll = (): boolean => Mark.isConvicted(mark.current()) && obstacle() !== "noPeers"
  const heldIndex = (): LogIndex | undefined => {
    if (holds.size > 0) return [...holds].map(({ index }) => index).reduce(Position.smaller)
    return keepsAll() ? Position.noIndex : undefined
  }
  const extent = (): Compaction.LogExtent => ({
    held: heldIndex(),
    first: reader.firstIndex(),
    last: reader.lastIndex(),
    bytes: bytes()
  })

  /** Reads the applied index and the cutover index synchronously, so that both come from the same commit. */
  const dueCompaction = (
    requests: ReadonlyArray<CompactionRequest>
  ): Result.Result<Due | undefined, RecordCorrupted | SidecarInconsistent> =>
    Result.gen(function* () {
      const applied = yield* ReplicatedState.appliedOf(durable, groupId)
      const index = applied?.index ?? Position.noIndex
      const through = throughOf(extent(), index, limits(), requests)
      if (through === undefined) return undefined
      const cutover = yield* ReplicatedState.cutoverOf(durable, groupId)
      return { through, cutover }
    })

  /**
   * Returns the index of the last entry that changed the KEKs, if that entry is still in the log. A joining
   * node must not receive earlier entries, because they hold DEKs that are wrapped with an old KEK.
   */
  const rewrapped = (): LogIndex | undefined => {
    const { rewrappedIndex } = sidecar.state()
    return rewrappedIndex >= reader.firstIndex() && !keepsAll() ? rewrappedIndex : undefined
  }
  const withRewrapped = Effect.fnUntraced(function* (requests: ReadonlyArray<CompactionRequest>) {
    const through = rewrapped()
    if (through === undefined) return requests
    yield* flush
    return [...requests, { through, done: Deferred.makeUnsafe<void>() }]
  })

  const hasWork = Latch.makeUnsafe(false)
  const waiting: Array<CompactionRequest> = []
  const hasWaiting = Latch.makeUnsafe(false)
  const pause = delay === undefined ? Effect.void : Effect.raceFirst(delay, hasWaiting.await)
  const step = Effect.gen(function* () {
    yield* hasWork.await
    hasWork.closeUnsafe()
    if (Compaction.isDue(extent(), limits())) yield* flush
    const hasCaller = waiting.length > 0
    hasWaiting.closeUnsafe()
    const requests = yield* withRewrapped(waiting.splice(0))
    const compaction = yield* Effect.suspend(() => Effect.fromResult(dueCompaction(requests))).pipe(
      // The encryption state (sidecar) was checked at start-up, so an inconsistency here is a bug.
      Effect.catchTag("SidecarInconsistent", Effect.die)
    )
    if (compaction !== undefined) {
      yield* Effect.catchTag(
        before.pipe(
          Effect.andThen(hasCaller ? Effect.void : pause),
          Effect.andThen(compact(compaction))
        ),
        "StateDamaged",
        (cause) =>
          hasCaller
            ? Effect.fail(new LogWriteFailure({ operation: "save a snapshot", cause }))
            : Effect.sleep(damagePauseMillis)
      )
    }
    for (const { done } of requests) Deferred.doneUnsafe(done, Exit.void)
  })
  const failure = yield* Deferred.make<
    never,
    LogWriteFailure | RecordCorrupted | StateWriteFailure
  >()
  yield* Effect.forkScoped(
    Effect.catchCause(Effect.forever(step), (cause) => Deferred.failCause(failure, cause))
  )
  return LogCompaction.of({
    progressed: () => {
      if (Compaction.isDue(extent(), limits()) || rewrapped() !== undefined) hasWork.openUnsafe()
    },
    forget: (through) =>
      Effect.suspend(() => {
        const done = Deferred.makeUnsafe<void>()
        waiting.push({ through, done })
        hasWaiting.openUnsafe()
        hasWork.openUnsafe()
        return Effect.raceFirst(Deferred.await(done), Deferred.await(failure))
      }),
    hold: (index, spareBytes = 0) =>
      Effect.suspend(() => {
        const hold = { index, spareBytes }
        return Effect.acquireRelease(
          Effect.sync(() => void holds.add(hold)),
          () => Effect.sync(() => holds.delete(hold))
        )
      }),
    failed: Deferred.await(failure)
  })
})

/** A caller that waits until the log is compacted up to and including the index `through`. */
interface CompactionRequest {
  readonly through: LogIndex
  readonly done: Deferred.Deferred<void>
}

/**
 * The limits for a compaction that a caller has requested. The newest entries are kept, so that a member that
 * lags slightly needs no snapshot.
 */
const shortest: Compaction.CompactionLimits = {
  entriesMax: 0,
  bytesMax: 16 * Limits.mebibyte,
  tailEntries: 1_000
}

function throughOf(
  extent: Compaction.LogExtent,
  durable: LogIndex,
  limits: Compaction.CompactionLimits,
  requests: ReadonlyArray<CompactionRequest>
): LogIndex | undefined {
  if (requests.length === 0) return Compaction.through(extent, durable, limits)
  const throughMin = Math.max(...requests.map(({ through }) => through)) as LogIndex
  invariant(throughMin <= durable, "entries are compacted only after their changes are durable")
  const through =
    Compaction.through({ ...extent, held: undefined }, durable, shortest) ??
    Position.before(extent.first)
  const end = Position.larger(through, throughMin)
  return end < extent.first ? undefined : end
}

interface Due {
  readonly through: LogIndex
  readonly cutover: LogIndex
}

export const layer = (
  options: Options
): Layer.Layer<
  LogCompaction,
  never,
  DamageMark | NodeConfig | RaftLogStore | Rebuilds | Sidecar | StateStore
> => Layer.effect(LogCompaction, make(options))
