/**
 * Writes the rows of a snapshot to a new LMDB environment beside the current state, in batches of limited
 * size (SPEC §16).
 *
 * One batch is written while the next batch is collected. A producer that is faster than the disk has to
 * wait, so memory use does not grow with the snapshot.
 *
 * If disk space is low, a batch is refused, just as a user request would be. The effect `complete` succeeds
 * only when all rows are durable.
 *
 * Proof: `test/contracts/StateGenerations.ts`, `test/e2e/SnapshotMemory.test.ts`.
 */

import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { StoredChange } from "../../domain/encryption/names/StoredRows.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import type { SpaceLow } from "../../domain/replication/engine/Errors.ts"
import { Changes, changesOf } from "../../domain/storage/Changes.ts"
import { StateWriteFailure } from "../../domain/storage/Errors.ts"
import type { FreeSpace } from "../../services/storage/FreeSpace.ts"
import type { StagedRow } from "../../services/storage/StateStore.ts"
import { causeOf, observeLater } from "./LmdbFailure.ts"
import type { StateEnvironment } from "./StateEnvironmentLmdb.ts"
import { writeRows } from "./StateRowsLmdb.ts"

export interface Options {
  readonly environment: Pick<StateEnvironment, "databases" | "file" | "noteWrittenAnew">
  /**
   * If a commit fails, this `Deferred` receives the error. After such a failure, lmdb-js must not be used.
   */
  readonly broken: Deferred.Deferred<never, StateWriteFailure>
  readonly space: Pick<FreeSpace["Service"], "reserve" | "release">
  /** Reads `RunningClock`. */
  readonly nowMillis: () => number
}

export class StagedRows {
  private readonly options: Options
  /** The applied index at which the copy of the state began, or `undefined` if it has not been set. */
  begunAt: LogIndex | undefined = undefined
  isFreeing = false
  private hasWrittenBegunAt = false
  private batch = new Changes()
  /** Keeps the rows alive while LMDB writes them, because LMDB reads their buffers directly. */
  private writingRows: ReadonlyArray<StoredChange> = []
  /** The write in progress. The promise resolves to the write's failure, if any, and never rejects. */
  private writing: Promise<StateWriteFailure | undefined> = Promise.resolve(undefined)
  /** When LMDB received the write in progress. */
  private sentAtMillis: number | undefined = undefined
  isComplete = false

  constructor(options: Options) {
    this.options = options
  }

  /** How long the write in progress has waited for the disk, or 0. */
  get waitMillis(): number {
    return this.sentAtMillis === undefined ? 0 : this.options.nowMillis() - this.sentAtMillis
  }

  write(rows: ReadonlyArray<StagedRow>): Effect.Effect<void, SpaceLow | StateWriteFailure> {
    return Effect.suspend(() => {
      invariant(!this.isComplete, "nothing is added to a complete state")
      this.options.environment.file.observeCopied(changesOf(rows, this.batch))
      const { bytes, count } = this.batch
      const isFull = bytes >= Limits.stagedBatchBytes || count >= Limits.stateWaitingCountMax
      return isFull ? this.writeBatch : Effect.void
    })
  }

  get complete(): Effect.Effect<void, SpaceLow | StateWriteFailure> {
    return this.writeBatch.pipe(
      Effect.andThen(this.awaitWrite),
      Effect.andThen(
        Effect.sync(() => {
          this.isComplete = true
        })
      )
    )
  }

  /** Waits until LMDB has no write in progress. */
  get end(): Effect.Effect<void> {
    return Effect.asVoid(Effect.promise(() => this.writing))
  }

  private get awaitWrite(): Effect.Effect<void, StateWriteFailure> {
    return Effect.flatMap(
      Effect.promise(() => this.writing),
      (failure) => (failure === undefined ? Effect.void : Effect.fail(failure))
    )
  }

  private get writeBatch(): Effect.Effect<void, SpaceLow | StateWriteFailure> {
    return Effect.andThen(
      this.awaitWrite,
      Effect.suspend(() => {
        const { batch } = this
        const { bytes } = batch
        const { release, reserve } = this.options.space
        const spaceLow = reserve(bytes, 0, this.isFreeing)
        if (spaceLow !== undefined) return Effect.fail(spaceLow)
        this.batch = new Changes()
        this.writing = this.put(batch).finally(() => {
          this.sentAtMillis = undefined
          release(bytes)
        })
        this.sentAtMillis = this.options.nowMillis()
        return Effect.void
      })
    )
  }

  /**
   * Writes the rows in one LMDB transaction. Resolves to `undefined` once they are durable, or to a failure.
   */
  private put(batch: Changes): Promise<StateWriteFailure | undefined> {
    const { environment } = this.options
    const { databases, file } = environment
    try {
      this.writingRows = file.rowsFor(batch)
      const promises = writeRows(databases, this.writingRows)
      if (this.begunAt !== undefined && !this.hasWrittenBegunAt) {
        promises.add(environment.noteWrittenAnew(this.begunAt))
      }
      this.hasWrittenBegunAt = this.begunAt !== undefined
      observeLater(databases.applied)
      return Promise.all(promises).then(
        () => {
          file.written()
          this.writingRows = []
          return undefined
        },
        async (error: unknown) => this.fail(await causeOf(error))
      )
    } catch (cause) {
      return Promise.resolve(this.fail(cause))
    }
  }

  private fail(cause: unknown): StateWriteFailure {
    const failure = new StateWriteFailure({ operation: "stage", cause })
    Deferred.doneUnsafe(this.options.broken, Exit.fail(failure))
    return failure
  }
}
