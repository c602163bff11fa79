/**
 * Writes the state into a new file while entries go on being applied, and lets that one count (SPEC §18).
 *
 * What changes meanwhile is copied again, until so little is left that the engine can wait for it: then the
 * rest is copied between two rounds, and one commit of the log says that the new state counts. What must
 * never happen: a reader or an entry that sees an older state; a copy that lacks a change; memory that grows
 * with the state. Proof: `test/layers/cleanup/StateRenewal.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import type { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { NodeStopped, SpaceLow } from "../../domain/engine/Errors.ts"
import type { GroupId, StateGeneration } from "../../domain/Ids.ts"
import { StateCopy } from "../../domain/snapshot/StateCopy.ts"
import type { DataDirectoryFailure, StateWriteFailure } from "../../domain/state/Errors.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { type Staging, StateStore } from "../../services/storage/StateStore.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as WorkTurn from "../WorkTurn.ts"

/** Keys that are copied while the engine waits. */
const restCountMax = 256
/** With so many to be copied again, they come before rows that were never copied. */
const notedCountSoft = 32_768
/** With so many, writers are faster than this disk can copy. */
const notedCountMax = 1_048_576
/** How long it may take to catch up with them. */
const catchUpMillisMax = 120_000

/** Entries are applied faster than their changes can be copied. Nothing was changed. */
export interface Outpaced {
  readonly _tag: "Outpaced"
}

/** A snapshot has taken the place of the state, or is about to. Nothing was changed. */
export interface Replaced {
  readonly _tag: "Replaced"
}

type Failure =
  | DataDirectoryFailure
  | NodeStopped
  | Outpaced
  | RecordCorrupted
  | Replaced
  | SpaceLow
  | StateWriteFailure

/** Until so little is left to copy that the engine can wait for it. */
const copied = Effect.fnUntraced(function* (
  copy: StateCopy,
  staging: Staging,
  met: (rowCount: number) => void
) {
  const turn = yield* WorkTurn.make
  const nowMillis = yield* MonotonicClock.now
  let throughAt: number | undefined
  while (!copy.isThrough || copy.notedCount > restCountMax) {
    const isAgain = copy.isThrough || copy.notedCount >= notedCountSoft
    const rows = turn.portion(() => (isAgain ? copy.again() : copy.next()))
    yield* staging.write(rows)
    if (!isAgain) met(rows.length)
    if (copy.isThrough) throughAt ??= nowMillis()
    const isLate = throughAt !== undefined && nowMillis() - throughAt > catchUpMillisMax
    if (isLate || copy.notedCount > notedCountMax) {
      return yield* Effect.fail<Outpaced>({ _tag: "Outpaced" })
    }
    yield* turn.pause
  }
})

/** Between two rounds, so that nothing changes. `of`: the generation that was copied. */
const finished = Effect.fnUntraced(function* (
  copy: StateCopy,
  staging: Staging,
  of: StateGeneration
) {
  const log = yield* RaftLogStore
  const store = yield* StateStore
  if (log.snapshotPointer().generation !== of || !staging.isFirst()) {
    return yield* Effect.fail<Replaced>({ _tag: "Replaced" })
  }
  while (copy.notedCount > 0) yield* staging.write(copy.again())
  yield* staging.complete
  yield* store.install(staging, log.replaceState(staging.generation))
})

type Refused = DataDirectoryFailure | Replaced | SpaceLow

const refused = (failure: Refused): Effect.Effect<Result.Result<void, Refused>> =>
  Effect.succeed(Result.fail(failure))

const renewed = Effect.fnUntraced(function* (groupId: GroupId, met: (rowCount: number) => void) {
  const { betweenRounds } = yield* RaftEngine
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const { generation: of } = log.snapshotPointer()
  const staging = yield* store.stage
  const applied = yield* Effect.fromResult(ReplicatedState.appliedOf(store.reader, groupId))
  if (applied !== undefined) staging.begunAt(applied.index)
  const copy = new StateCopy(store.reader)
  yield* Effect.acquireRelease(
    Effect.sync(() => store.watch((changes) => copy.changed(changes))),
    (end) => Effect.sync(end)
  )
  yield* copied(copy, staging, met)
  const rest = finished(copy, staging, of).pipe(
    Effect.provideService(RaftLogStore, log),
    Effect.provideService(StateStore, store),
    // Of these only a failed write stops the node.
    Effect.map((): Result.Result<void, Refused> => Result.void),
    Effect.catchTags({
      DataDirectoryFailure: refused,
      Replaced: refused,
      SpaceLow: refused
    })
  )
  yield* Effect.flatMap(betweenRounds(rest), Effect.fromResult)
})

/** Whatever ends it before the new state counts leaves the old one. `met`: so many rows more are copied. */
export const renew = (
  groupId: GroupId,
  met: (rowCount: number) => void = () => {}
): Effect.Effect<void, Failure, RaftEngine | RaftLogStore | StateStore> =>
  Effect.scoped(renewed(groupId, met))
