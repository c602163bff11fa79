/**
 * The log of a directory that goes on in a database from one commit to the next, under a running node
 * (SPEC §25).
 *
 * What must never happen: a commit in the directory after the log has left it; a commit that is in neither.
 * Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import type { GroupId, LogIndex, StateGeneration } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import type { SharedLead } from "../../services/database-log/SharedLead.ts"
import * as LogBeginning from "../storage/LogBeginning.ts"
import type { LogChanges, LogTables } from "../storage/LogEnvironment.ts"
import * as LogReading from "../storage/LogReading.ts"

interface Left {
  readonly tables: LogTables
  readonly lead: SharedLead["Service"]
  /** The last entry that was written to the directory. */
  readonly lastIndex: LogIndex
}

/** Mutable: one for each opening of a directory. */
export class MovableLog {
  private readonly groupId: GroupId
  private readonly alone = Semaphore.makeUnsafe(1).withPermits(1)
  private readonly hasLeft = Deferred.makeUnsafe<Left>()
  private file: LogTables | undefined
  private left: Left | undefined

  constructor(groupId: GroupId) {
    this.groupId = groupId
  }

  /** The log in the directory. */
  get own(): LogTables {
    invariant(this.file !== undefined, "the log is open")
    return this.file
  }

  /** The last entry that was written here; `undefined` while the log is here. */
  get leftAfter(): LogIndex | undefined {
    return this.left?.lastIndex
  }

  /** Which state in the directory counts: that stays there. */
  readonly generation = (): StateGeneration =>
    LogReading.pointerOf(this.groupId, this.own).generation

  /** Stands between the log environment and its file. */
  readonly over = (tables: LogTables): LogTables => {
    this.file = tables
    const current = () => this.left?.tables ?? tables
    return {
      entry: (index) => current().entry(index),
      extent: () => current().extent(),
      record: (name) => current().record(name),
      commit: (changes) => this.betweenCommits(Effect.suspend(() => this.commit(changes))),
      writeAnew: (recordOf) =>
        this.betweenCommits(Effect.suspend(() => current().writeAnew(recordOf)))
    }
  }

  /** Nothing is written meanwhile. */
  readonly betweenCommits = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    this.alone(work)

  /** From here on everything is written there. */
  leave(left: Left): void {
    this.left = left
    Deferred.doneUnsafe(this.hasLeft, Effect.succeed(left))
  }

  /** That of a lone voter while the log is in its directory. */
  readonly lead: SharedLead["Service"] = {
    confirmed: Effect.suspend(() => this.left?.lead.confirmed ?? Effect.void),
    keep: (snapshot) => Effect.suspend(() => this.left?.lead.keep(snapshot) ?? Effect.void),
    failed: Effect.flatMap(
      Deferred.await(this.hasLeft),
      ({ lead }): Effect.Effect<never, LogWriteFailure> => lead.failed
    ),
    giveUp: Effect.suspend(() => this.left?.lead.giveUp ?? Effect.void)
  }

  private commit(changes: LogChanges): Effect.Effect<void, unknown> {
    if (this.left === undefined) return this.own.commit(changes)
    const pointer = changes.records.filter(({ name }) => name === "snapshotPointer")
    const here = LogBeginning.changesOf(changes.operation, undefined, pointer)
    const there = this.left.tables.commit(changes)
    return pointer.length === 0 ? there : Effect.andThen(this.own.commit(here), there)
  }
}
