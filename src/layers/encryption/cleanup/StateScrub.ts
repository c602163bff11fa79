/**
 * Scrubs the state: copies it into a new file while the node keeps applying entries, then switches to the new
 * file (SPEC §18).
 *
 * Rows that change during the copy are copied again. If they change too fast, the engine is paused briefly
 * after each of its rounds, so the copy always ends. A last pause copies the rest, and a single commit to the
 * log environment then switches the node to the new file.
 *
 * The copy misses no change, so the switch never takes the node back to an older state. Memory use does not
 * depend on the size of the state. Proof: `test/layers/encryption/cleanup/StateScrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import type { GroupId } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import type { NodeStopped, SpaceLow } from "../../../domain/replication/engine/Errors.ts"
import * as CopyCheck from "../../../domain/replication/snapshot/CopyCheck.ts"
import type { StateDamaged } from "../../../domain/replication/snapshot/Errors.ts"
import { tablesInOrder } from "../../../domain/replication/snapshot/SnapshotStream.ts"
import { StateCopy, type Verify } from "../../../domain/replication/snapshot/StateCopy.ts"
import type { DataDirectoryFailure, StateWriteFailure } from "../../../domain/storage/Errors.ts"
import type { StateReader } from "../../../domain/storage/StateTransaction.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { type Staging, StateStore } from "../../../services/storage/StateStore.ts"
import * as TimeSlice from "../../base/runtime/TimeSlice.ts"

/**
 * A row that changes after it was copied must be copied again. When this many changed rows have piled up, the
 * scrub interrupts its scan to copy them.
 */
const notedCountSoft = 32_768
/** How much of an old debt one pause of the engine pays. A large debt is spread over many pauses. */
const instalmentBytes = Limits.mebibyte

/** The scrub gave up, because a snapshot has replaced the state or is about to replace it. */
export interface Replaced {
  readonly _tag: "Replaced"
}

const replaced = Effect.fail<Replaced>({ _tag: "Replaced" })

type Failure =
  | DataDirectoryFailure
  | NodeStopped
  | RecordCorrupted
  | Replaced
  | SpaceLow
  | StateDamaged
  | StateWriteFailure

const read = <A>(step: () => A): Effect.Effect<A, StateDamaged> =>
  Effect.fromResult(CopyCheck.attempt(step))

/** Checks the order and count of the rows as a copy would, but writes nothing. */
export const requireWhole: Effect.Effect<void, StateDamaged, StateStore> = Effect.gen(function* () {
  const turn = yield* TimeSlice.make
  const view = yield* Effect.mapError((yield* StateStore).snapshot, CopyCheck.failureOf)
  for (const table of tablesInOrder) {
    const pages = CopyCheck.pagesOf(view, table)
    while ((yield* read(() => turn.portion(() => pages.next()))).done !== true) yield* turn.pause
  }
}).pipe(Effect.scoped)

/**
 * Copies rows until the copy has once been equal to the state. The copy pays a debt while the engine is
 * paused. Each pause pays for the changes since the previous pause, and one instalment of the rest.
 */
const copyBulk = Effect.fnUntraced(function* (
  copy: StateCopy,
  staging: Staging,
  onProgress: (rowCount: number) => void
) {
  const { betweenRounds } = yield* RaftEngine
  const turn = yield* TimeSlice.make
  const copyPage = Effect.gen(function* () {
    yield* turn.pause
    const isRecopy = copy.isThrough || copy.notedCount >= notedCountSoft
    const rows = yield* read(() => turn.portion(() => (isRecopy ? copy.again() : copy.next())))
    yield* staging.write(rows)
    if (!isRecopy) onProgress(rows.length)
  })
  /** Returns whether the copy is equal to the state. */
  const payDownTo = Effect.fnUntraced(function* (debtBytes: number) {
    while (copy.debtBytes > debtBytes && !copy.isEqual) yield* copyPage
    return copy.isEqual
  })
  let unpaidBytes = 0
  while (!copy.isEqual) {
    if (copy.debtBytes <= 0) {
      yield* copyPage
      continue
    }
    unpaidBytes = Math.max(0, (unpaidBytes || copy.debtBytes) - instalmentBytes)
    // `betweenRounds` would stop the node at any failure.
    const payment = yield* betweenRounds(Effect.result(payDownTo(unpaidBytes)))
    if (yield* Effect.fromResult(payment)) return
    // Without this, the engine would run the next pause before its next round.
    yield* Effect.yieldNow
  }
})

type Refusal = DataDirectoryFailure | Replaced | SpaceLow | StateDamaged

const asResult = (failure: Refusal): Effect.Effect<Result.Result<void, Refusal>> =>
  Effect.succeed(Result.fail(failure))

/**
 * Copies the state into a new file, and switches to that file. A failure or interruption before the switch
 * leaves the old state in use. `onProgress` receives the number of rows in each page of the scan. With
 * `verify`, a damaged state is not copied.
 */
export const renew = Effect.fnUntraced(function* (
  groupId: GroupId,
  onProgress: (rowCount: number) => void = () => {},
  verify?: Verify,
  isFreeing = false
): Effect.fn.Return<void, Failure, RaftEngine | RaftLogStore | Scope.Scope | StateStore> {
  const { betweenRounds } = yield* RaftEngine
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const { generation: sourceGeneration } = log.snapshotPointer()
  const isReplaced = () => log.snapshotPointer().generation !== sourceGeneration
  const staging = yield* store.stage
  if (isFreeing) staging.markFreeing?.()
  const applied = yield* Effect.fromResult(ReplicatedState.appliedOf(store.reader, groupId))
  if (applied !== undefined) staging.begunAt(applied.index)
  const copy = new StateCopy(store.reader, verify)
  yield* Effect.acquireRelease(
    Effect.sync(() => store.watch((changes) => copy.changed(changes))),
    (end) => Effect.sync(end)
  )
  const verifyMetadata = (reader: StateReader) =>
    verify && CopyCheck.requireSoundMetadata(reader, groupId)
  // The metadata tells the new file to encrypt names. With damaged metadata, it would store them in clear.
  const verifySource = read(() => verifyMetadata(store.reader))
  const bulk = Effect.andThen(verifySource, copyBulk(copy, staging, onProgress))
  // While a snapshot is being installed, its rows may not match the applied state that `verify` uses.
  yield* Effect.catchIf(
    bulk,
    ({ _tag }) => _tag === "StateDamaged" && isReplaced(),
    () => replaced
  )
  /** Copies the remaining rows and installs the copy. The engine is paused, so the state cannot change. */
  const rest = Effect.gen(function* () {
    if (isReplaced() || !staging.isFirst()) return yield* replaced
    while (copy.notedCount > 0) yield* staging.write(yield* read(() => copy.again()))
    // The store counts only its durable rows. A row that the scan could not reach makes the counts differ.
    const [reader] = yield* Effect.all([staging.complete, store.flush], { concurrency: 2 })
    yield* read(() => {
      verifyMetadata(reader)
      for (const table of verify === undefined ? [] : tablesInOrder)
        CopyCheck.requireCount(table, staging.rowCountOf(table), store.sizeOf(table).rowCount)
    })
    yield* store.install(staging, log.replaceState(staging.generation))
  }).pipe(
    // `betweenRounds` stops the node if its effect fails. Only a failed write should stop the node, so return
    // the other failures as values.
    Effect.map((): Result.Result<void, Refusal> => Result.void),
    Effect.catchTag(["DataDirectoryFailure", "Replaced", "SpaceLow", "StateDamaged"], asResult)
  )
  yield* Effect.flatMap(betweenRounds(rest), Effect.fromResult)
}, Effect.scoped)
