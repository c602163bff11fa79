/**
 * A log that can switch from its directory to a database between two commits, while the node runs (SPEC §25).
 *
 * Every commit goes to the current location, and no entry is written to the directory after the switch.
 * Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import type * as DatabaseAudit from "../../../domain/encryption/audit/DatabaseAudit.ts"
import type { GroupId, LogIndex, StateGeneration } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import type { Inspection, SharedLead } from "../../../services/replication/SharedLead.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import type { LocalStore } from "../../../services/storage/LocalStore.ts"
import type { LogChanges, LogTables } from "../../storage/LogEnvironment.ts"
import * as LogPrefix from "../../storage/LogPrefix.ts"
import * as LogReading from "../../storage/LogReading.ts"
import * as BegunMove from "./BegunMove.ts"

interface Destination {
  readonly tables: LogTables
  readonly lead: SharedLead["Service"]
  /** The last entry that was written to the directory. */
  readonly lastIndex: LogIndex
}

/** Notes describe this machine, so they stay in its directory. */
const isNote = (name: string): boolean => name.startsWith("note/")

/** Tracks the current location of a log. A new instance is created each time a directory is opened. */
export class MovableLog {
  private readonly groupId: GroupId
  private readonly whenMoved = Deferred.makeUnsafe<Destination>()
  private file: LogTables | undefined
  private destination: Destination | undefined

  constructor(groupId: GroupId) {
    this.groupId = groupId
  }

  /** The log in the directory. */
  get own(): LogTables {
    invariant(this.file !== undefined, "the log is open")
    return this.file
  }

  /** The last index written to the directory, or `undefined` if the log has not moved. */
  get leftAfter(): LogIndex | undefined {
    return this.destination?.lastIndex
  }

  /**
   * Returns the state's generation, which names the directory `state/<generation>`. Only the log moves; the
   * state stays on the local disk.
   */
  readonly generation = (): StateGeneration =>
    LogReading.pointerOf(this.groupId, this.own).generation

  /** Wraps the directory's tables, and routes each call to the current location of the log. */
  readonly over = (tables: LogTables): LogTables => {
    this.file = tables
    const current = () => this.destination?.tables ?? tables
    return {
      entry: (index) => current().entry(index),
      entryBytes: (index) => current().entryBytes(index),
      term: (index) => current().term?.(index),
      extent: () => current().extent(),
      record: (name) => (isNote(name) ? tables : current()).record(name),
      commit: (changes) => this.betweenCommits(Effect.suspend(() => this.commit(changes))),
      writeAnew: (recordOf) => this.betweenCommits(Effect.suspend(() => this.writeAnew(recordOf)))
    }
  }

  /** Runs `work` while no commit is in progress. */
  readonly betweenCommits = Semaphore.makeUnsafe(1).withPermits(1)

  /** Commits to the log in the directory, wherever the log is now. */
  readonly commitOwn = (changes: LogChanges): Effect.Effect<void, LogWriteFailure> =>
    Effect.mapError(
      this.own.commit(changes),
      (cause) => new LogWriteFailure({ operation: changes.operation, cause })
    )

  /** Switches to the database. All later commits go there. */
  leave(destination: Destination): void {
    this.destination = destination
    Deferred.doneUnsafe(this.whenMoved, Effect.succeed(destination))
  }

  /**
   * Builds the `SharedLead` service, which confirms that this process may still write the log. Before the
   * move, no confirmation is needed, because this node is the only voter. After the move, the service asks
   * the database.
   */
  readonly makeLead: Effect.Effect<SharedLead["Service"], never, LocalStore | SharedLog> =
    Effect.map(Effect.context<LocalStore | SharedLog>(), (context) => ({
      confirmed: Effect.suspend(() => this.destination?.lead.confirmed ?? Effect.void),
      keep: (snapshot) =>
        Effect.suspend(() => this.destination?.lead.keep(snapshot) ?? Effect.void),
      snapshotBytes: () => this.destination?.lead.snapshotBytes(),
      waitMillis: () => this.destination?.lead.waitMillis() ?? 0,
      release: (applied) => this.destination?.lead.release(applied),
      contents: (inspection) => Effect.provideContext(this.contents(inspection), context),
      failed: Effect.flatMap(
        Deferred.await(this.whenMoved),
        ({ lead }): Effect.Effect<never, LogWriteFailure> => lead.failed
      ),
      replayFailed: Effect.never,
      giveUp: Effect.suspend(() => this.destination?.lead.giveUp ?? Effect.void)
    }))

  private contents(
    inspection: Inspection
  ): Effect.Effect<
    DatabaseAudit.Contents | DatabaseAudit.BegunMove | undefined,
    never,
    LocalStore | SharedLog
  > {
    return Effect.gen({ self: this }, function* () {
      if (this.destination !== undefined) return yield* this.destination.lead.contents(inspection)
      const begunMove = yield* Effect.orDie(BegunMove.read)
      // A move that has just emptied the record `moving` looks abandoned. It holds back commits until it
      // has switched to the database.
      const destination = yield* this.betweenCommits(Effect.sync(() => this.destination))
      return destination === undefined ? begunMove : yield* destination.lead.contents(inspection)
    })
  }

  /** After the move, the directory's file still has the old entries, so this scrubs that file too. */
  private writeAnew(recordOf: () => Buffer): Effect.Effect<void, unknown> {
    const { destination, own } = this
    if (destination === undefined) return own.writeAnew(recordOf)
    const { index } = LogReading.pointerOf(this.groupId, own)
    return LogPrefix.removeThrough({ ...own, commit: this.commitOwn }, own.extent(), index).pipe(
      Effect.andThen(() => own.writeAnew(recordOf)),
      Effect.andThen(() => destination.tables.writeAnew(recordOf))
    )
  }

  private commit(changes: LogChanges): Effect.Effect<void, unknown> {
    const isOnlyNotes =
      changes.records.length > 0 && changes.records.every(({ name }) => isNote(name))
    if (this.destination === undefined || isOnlyNotes) return this.own.commit(changes)
    const pointer = changes.records.filter(({ name }) => name === "snapshotPointer")
    const directoryChanges = LogPrefix.changesOf(changes.operation, undefined, pointer)
    const databaseCommit = this.destination.tables.commit(changes)
    return pointer.length === 0
      ? databaseCommit
      : Effect.andThen(this.own.commit(directoryChanges), databaseCommit)
  }
}
