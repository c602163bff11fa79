/**
 * Compacts the log in a fibre of its own, which waits until there is something to do (SPEC §16).
 *
 * How far is read from the durable state when it begins, not from what has been applied: applied entries may
 * be lost with the commits that wait. Behind a change of the KEKs it forgets what was before. What must never
 * happen here: a compaction that holds up the engine's loop. Proof:
 * `test/layers/engine/LogCompaction.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import type { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { SidecarInconsistent } from "../../domain/encryption/Errors.ts"
import type { GroupId, LogIndex } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Compaction from "../../domain/log/Compaction.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import * as Position from "../../domain/raft/Position.ts"
import type { StateWriteFailure } from "../../domain/state/Errors.ts"
import { LogCompaction } from "../../services/engine/LogCompaction.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"

export interface Options {
  readonly groupId: GroupId
  /** Done before anything is forgotten that the state holds durably. */
  readonly before?: Effect.Effect<void, LogWriteFailure> | undefined
}

const make = Effect.fnUntraced(function* ({ before = Effect.void, groupId }: Options) {
  const config = yield* NodeConfig
  const { bytes, compact, reader } = yield* RaftLogStore
  const { durable, flush } = yield* StateStore
  const sidecar = yield* Sidecar
  const limits: Compaction.CompactionLimits = {
    entriesMax: config.compactionEntries,
    bytesMax: config.compactionBytes,
    tailEntries: config.compactionTailEntries
  }
  const extent = (): Compaction.LogExtent => ({
    first: reader.firstIndex(),
    last: reader.lastIndex(),
    bytes: bytes()
  })

  /** Both records are read in one turn, so of one commit. */
  const due = (
    asked: ReadonlyArray<Asked>
  ): Result.Result<Due | undefined, RecordCorrupted | SidecarInconsistent> =>
    Result.gen(function* () {
      const applied = yield* ReplicatedState.appliedOf(durable, groupId)
      const index = applied?.index ?? Position.noIndex
      const through = throughOf(extent(), index, limits, asked)
      if (through === undefined) return undefined
      const cutover = yield* ReplicatedState.cutoverOf(durable, groupId)
      return { through, cutover }
    })

  /** What is in front of it has DEKs that another KEK opens: nobody who joins must come by that. */
  const rewrapped = (): LogIndex | undefined => {
    const { rewrappedIndex } = sidecar.state()
    return rewrappedIndex >= reader.firstIndex() ? rewrappedIndex : undefined
  }
  const withRewrapped = Effect.fnUntraced(function* (asked: ReadonlyArray<Asked>) {
    const through = rewrapped()
    if (through === undefined) return asked
    yield* flush
    return [...asked, { through, done: Deferred.makeUnsafe<void>() }]
  })

  const wanted = Latch.makeUnsafe(false)
  const waiting: Array<Asked> = []
  const step = Effect.gen(function* () {
    yield* wanted.await
    wanted.closeUnsafe()
    if (Compaction.isDue(extent(), limits)) yield* flush
    const asked = yield* withRewrapped(waiting.splice(0))
    const compaction = yield* Effect.suspend(() => Effect.fromResult(due(asked))).pipe(
      // The opening has read it: this node has written what contradicts itself.
      Effect.catchTag("SidecarInconsistent", Effect.die)
    )
    if (compaction !== undefined) yield* Effect.andThen(before, compact(compaction))
    for (const { done } of asked) Deferred.doneUnsafe(done, Exit.void)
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
      if (Compaction.isDue(extent(), limits) || rewrapped() !== undefined) wanted.openUnsafe()
    },
    forget: (through) =>
      Effect.suspend(() => {
        const done = Deferred.makeUnsafe<void>()
        waiting.push({ through, done })
        wanted.openUnsafe()
        return Effect.raceFirst(Deferred.await(done), Deferred.await(failure))
      }),
    failed: Deferred.await(failure)
  })
})

/** Somebody who waits until it is forgotten. */
interface Asked {
  readonly through: LogIndex
  readonly done: Deferred.Deferred<void>
}

/** What is left when somebody asks: members that lag a little need no snapshot. */
const shortest: Compaction.CompactionLimits = {
  entriesMax: 0,
  bytesMax: 16 * Limits.mebibyte,
  tailEntries: 1_000
}

function throughOf(
  extent: Compaction.LogExtent,
  durable: LogIndex,
  limits: Compaction.CompactionLimits,
  asked: ReadonlyArray<Asked>
): LogIndex | undefined {
  if (asked.length === 0) return Compaction.through(extent, durable, limits)
  const least = Math.max(...asked.map(({ through }) => through)) as LogIndex
  invariant(least <= durable, "what is forgotten is durable in the state")
  const through = Compaction.through(extent, durable, shortest) ?? Position.before(extent.first)
  const end = Position.larger(through, least)
  return end < extent.first ? undefined : end
}

interface Due {
  readonly through: LogIndex
  readonly cutover: LogIndex
}

export const layer = (
  options: Options
): Layer.Layer<LogCompaction, never, NodeConfig | RaftLogStore | Sidecar | StateStore> =>
  Layer.effect(LogCompaction, make(options))
