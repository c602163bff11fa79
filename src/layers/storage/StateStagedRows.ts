/**
 * Writes the rows of a snapshot to their own environment, in bounded batches (SPEC §16).
 *
 * One batch is written while the next batch is collected. A producer that is faster than the disk has to
 * wait, so memory use does not grow with the snapshot. Like a user request, a batch is refused if disk space
 * is low.
 * `complete` succeeds only when all rows are durable.
 * Proof: `test/contracts/StateGenerations.ts`, `test/e2e/SnapshotMemory.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { SpaceLow } from "../../domain/engine/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import { StateWriteFailure } from "../../domain/state/Errors.ts"
import { assertKey } from "../../domain/state/StateTransaction.ts"
import type { FreeSpace } from "../../services/storage/FreeSpace.ts"
import type { StagedRow } from "../../services/storage/StateStore.ts"
import { causeOf, observeLater } from "./LmdbFailure.ts"
import type { StateEnvironment } from "./StateEnvironmentLmdb.ts"

export interface Options {
  readonly environment: Pick<StateEnvironment, "databases" | "noteWrittenAnew">
  /** Fails when a commit fails. lmdb-js must not be used after that. */
  readonly broken: Deferred.Deferred<never, StateWriteFailure>
  readonly space: Pick<FreeSpace["Service"], "reserve" | "release">
}

export class StagedRows {
  private readonly options: Options
  /** The applied index at which the copy of the state began, or `undefined` if it has not been set. */
  begunAt: LogIndex | undefined = undefined
  private hasWrittenBegunAt = false
  private batch: Array<StagedRow> = []
  private batchBytes = 0
  /** The batch that LMDB is writing. Resolves to its failure, if any, and never rejects. */
  private writing: Promise<StateWriteFailure | undefined> = Promise.resolve(undefined)
  private state: "open" | "complete" = "open"

  constructor(options: Options) {
    this.options = options
  }

  get isComplete(): boolean {
    return this.state === "complete"
  }

  write(rows: ReadonlyArray<StagedRow>): Effect.Effect<void, SpaceLow | StateWriteFailure> {
    return Effect.suspend(() => {
      invariant(this.state === "open", "nothing is added to a complete state")
      for (const row of rows) {
        assertKey(row.key)
        this.batch.push(row)
      }
      this.batchBytes += bytesOf(rows)
      const isFull =
        this.batchBytes >= Limits.stagedBatchBytes ||
        this.batch.length >= Limits.stateWaitingCountMax
      return isFull ? this.writeBatch : Effect.void
    })
  }

  get complete(): Effect.Effect<void, SpaceLow | StateWriteFailure> {
    return this.writeBatch.pipe(
      Effect.andThen(this.awaitWrite),
      Effect.andThen(
        Effect.sync(() => {
          this.state = "complete"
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
        const { batch, batchBytes } = this
        const { release, reserve } = this.options.space
        const spaceLow = reserve(batchBytes)
        if (spaceLow !== undefined) return Effect.fail(spaceLow)
        this.batch = []
        this.batchBytes = 0
        // LMDB reads the rows by pointer, so this closure keeps them alive until the write ends.
        this.writing = this.put(batch).finally(() => release(bytesOf(batch)))
        return Effect.void
      })
    )
  }

  /**
   * Writes the rows in one LMDB transaction. Resolves to `undefined` once they are durable, or to a failure.
   */
  private put(rows: ReadonlyArray<StagedRow>): Promise<StateWriteFailure | undefined> {
    const { environment } = this.options
    const { databases } = environment
    try {
      const promises = new Set(
        rows.map(({ key, table, value }) =>
          value === undefined ? databases[table].remove(key) : databases[table].put(key, value)
        )
      )
      if (this.begunAt !== undefined && !this.hasWrittenBegunAt) {
        promises.add(environment.noteWrittenAnew(this.begunAt))
      }
      this.hasWrittenBegunAt = this.begunAt !== undefined
      observeLater(databases.applied)
      return Promise.all(promises).then(
        () => undefined,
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

const bytesOf = (rows: ReadonlyArray<StagedRow>): number =>
  rows.reduce((bytes, { key, value }) => bytes + key.length + (value?.length ?? 0), 0)
