/**
 * A write-behind buffer for one state environment on LMDB (SPEC §8).
 *
 * A commit first goes into an overlay in memory, where readers see it immediately. The commit is written to
 * LMDB in the background. Only one LMDB transaction runs at a time. Each transaction carries all commits made
 * since the previous transaction.
 *
 * **Invariants**
 * 1. A commit is never split across two LMDB transactions, and commits reach the disk in order.
 * 2. A change stays in the overlay until it can be read from LMDB.
 * 3. A failed write is never retried.
 *
 * Proof: `test/layers/storage/LmdbStores.test.ts`, and the simulated power losses in `test/e2e/`.
 */
import { randomInt } from "node:crypto"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { StateFile } from "../../domain/encryption/names/StateFile.ts"
import type { StoredChange, StoredTable } from "../../domain/encryption/names/StoredRows.ts"
import * as Limits from "../../domain/Limits.ts"
import { Changes } from "../../domain/storage/Changes.ts"
import { StateWriteFailure } from "../../domain/storage/Errors.ts"
import { readerOver } from "../../domain/storage/OverlayReader.ts"
import type { StateReader } from "../../domain/storage/StateTransaction.ts"
import type { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { causeOf, observeLater } from "./LmdbFailure.ts"
import { type Databases, writeRows } from "./StateRowsLmdb.ts"

/** The environment that the buffer writes to. */
export interface Target {
  readonly databases: Databases
  readonly file: StateFile
  readonly rowCountOf: (table: StoredTable) => number | undefined
}

export interface Options {
  /** The buffer completes this `Deferred` with the error of the first write that fails. */
  readonly broken: Deferred.Deferred<never, StateWriteFailure>
  /**
   * The maximum size of the keys and values that are waiting to be written. At this limit, the effect `room`
   * makes its caller wait.
   */
  readonly waitingBytesMax?: number | undefined
  /** Returns a failure if the disk is too full for a commit (SPEC §8). By default, space is not checked. */
  readonly shortage?: FreeSpace["Service"]["shortage"] | undefined
  /** Called after a write that has set `hasSurplusRows`. */
  readonly onSurplusRows: () => void
  /** Reads `RunningClock`, so that a busy or paused process is not mistaken for a disk that hangs. */
  readonly nowMillis: () => number
}

/**
 * A write to LMDB starts as soon as the buffered changes reach either of these limits. Below these limits,
 * the write starts within `writeDelayMillis`, or as soon as a caller waits for it.
 */
const writeThreshold = { bytes: 4 * Limits.mebibyte, count: Limits.stateWaitingCountMax / 2 }
const writeDelayMillis = 2_000
/**
 * Returns a random factor from 0.7 to 1 that scales the size, count and delay limits above. All members apply
 * the same entries, so with equal limits they would all sync their state at the same time. Syncing the Raft
 * log would then be slow on every member at once, which would delay Raft commits.
 */
const randomFactor = (): number => randomInt(70, 101) / 100
/** The pause between writes while key names are being re-encrypted. It lets the Raft log use the disk. */
const sweepDelayMillis = 20
/** How many nodes of the name tree (rows of the `names` table) are encrypted per turn of the event loop. */
const sealedAtOnce = 256

/** Holds the commits that are not durable yet, and the LMDB transaction in progress. */
export class WriteBehind {
  readonly durable: StateReader
  readonly reader: StateReader
  /**
   * True once a write has left more rows than it should (SPEC §26). A damaged id has then misled LMDB's
   * search, and the row that it missed can return later with valid checksums.
   */
  hasSurplusRows = false
  /** The changes that LMDB is writing. LMDB reads their buffers directly until the write is durable. */
  private writing: Changes | undefined = undefined
  private writingRows: ReadonlyArray<StoredChange> = []
  /** The most rows that these tables may have after the write in progress. */
  private rowCountsMax: ReadonlyArray<readonly [StoredTable, number]> = []
  /** When LMDB received the write in progress. */
  private sentAtMillis: number | undefined = undefined
  private waiting = new Changes()
  private readonly target: Target
  private readonly options: Options
  private readonly file: StateFile
  private failure: StateWriteFailure | undefined = undefined
  private timer: NodeJS.Timeout | undefined = undefined
  /** Whether the waiting changes must be written as soon as possible. */
  private isUrgent = false
  private isEnding = false
  /** The value of `randomFactor` for the next write. It scales `writeThreshold` and `writeDelayMillis`. */
  private factor = randomFactor()
  /** Called after every LMDB transaction, whether it succeeded or failed. */
  private listeners: Array<() => void> = []

  constructor(target: Target, options: Options) {
    this.target = target
    this.options = options
    this.file = target.file
    this.durable = target.file.reader
    this.reader = readerOver(this.durable, () => this.pending())
  }

  /** Returns the changes that are not durable yet, newest first. */
  pending(): ReadonlyArray<Changes> {
    return this.writing === undefined ? [this.waiting] : [this.waiting, this.writing]
  }

  /** How long the write in progress has waited for the disk, or 0. */
  get waitMillis(): number {
    return this.sentAtMillis === undefined ? 0 : this.options.nowMillis() - this.sentAtMillis
  }

  assertWhole(): void {
    if (this.failure !== undefined) throw this.failure
  }

  commit(changes: Changes): void {
    if (changes.isEmpty) return
    this.file.observe(changes)
    // The caller no longer modifies `changes`, so a large commit need not be copied.
    if (this.waiting.isEmpty) this.waiting = changes
    else this.waiting.add(changes)
    this.isUrgent ||= isReadAtStart(changes)
    this.scheduleWrite()
  }

  /**
   * Starts or schedules a write. A small write is delayed, so that it does not compete with the Raft log for
   * the disk. Clients wait only until the Raft log is synced, so the delay costs them nothing.
   */
  scheduleWrite(): void {
    if (!this.canWrite) return
    const { bytes, count } = this.waiting
    const filled = Math.max(bytes / writeThreshold.bytes, count / writeThreshold.count)
    if (this.isUrgent || filled >= this.factor) return this.writeNow()
    const delayMillis = this.file.hasWork ? sweepDelayMillis : this.factor * writeDelayMillis
    this.timer ??= setTimeout(() => this.writeNow(), delayMillis).unref()
  }

  private get canWrite(): boolean {
    const hasWork = !this.waiting.isEmpty || (this.file.hasWork && !this.isEnding)
    return this.writing === undefined && hasWork
  }

  private writeNow(): void {
    clearTimeout(this.timer)
    this.timer = undefined
    if (this.canWrite) this.write()
  }

  get room(): Effect.Effect<void, StateWriteFailure> {
    return this.waitUntil(
      () =>
        this.waiting.bytes < (this.options.waitingBytesMax ?? Limits.stateWaitingBytesMax) &&
        this.waiting.count < Limits.stateWaitingCountMax
    )
  }

  get flush(): Effect.Effect<void, StateWriteFailure> {
    return Effect.suspend(() => {
      const last = this.waiting.isEmpty ? this.writing : this.waiting
      return this.waitUntil(() => last === undefined || !this.pending().includes(last))
    })
  }

  /**
   * Flushes at shutdown. Does nothing after a failed write, because the failure has already been reported.
   */
  get end(): Effect.Effect<void> {
    return Effect.suspend(() => {
      this.isEnding = true
      return this.failure !== undefined
        ? Effect.void
        : Effect.catch(this.flush, (cause) =>
            Effect.logError(
              "the latest changes could not be written to disk before the state file was closed",
              cause
            )
          )
    })
  }

  /**
   * Waits until the predicate `holds` returns true. The buffer writes its changes without the usual delay,
   * because the caller is blocked.
   */
  private waitUntil(holds: () => boolean): Effect.Effect<void, StateWriteFailure> {
    return Effect.callback((resume) => {
      const check = () => {
        if (this.failure !== undefined) return resume(Effect.fail(this.failure))
        if (holds()) return resume(Effect.void)
        this.listeners.push(check)
        this.writeNow()
      }
      check()
    })
  }

  /** Starts to write all waiting changes. */
  private write(): void {
    const changes = this.waiting
    this.isUrgent = false
    this.factor = randomFactor()
    this.waiting = new Changes()
    this.writing = changes
    const tooFull = this.options.shortage?.(changes.bytes)
    if (tooFull !== undefined) return this.fail(tooFull)
    try {
      this.writingRows = this.file.rowsFor(changes)
      this.rowCountsMax = [...this.file.growth].map(([table, count]) => [
        table,
        (this.target.rowCountOf(table) ?? Number.POSITIVE_INFINITY) + count
      ])
    } catch (cause) {
      return this.fail(cause)
    }
    this.sealFrom(0)
  }

  /**
   * Encrypts the name tree's nodes in `writingRows`, starting at position `first`, and then writes all rows.
   * The work is spread over several turns of the event loop. A write that adds key names can change thousands
   * of tree nodes. Encrypting them all at once would delay heartbeats.
   */
  private sealFrom(first: number): void {
    const rows = this.writingRows
    let promises: Set<Promise<boolean>>
    try {
      for (let at = first, sealedCount = 0; at < rows.length; at++) {
        if (sealedCount === sealedAtOnce) return void setImmediate(() => this.sealFrom(at))
        // `value` is a lazy getter: reading it here encrypts the tree node.
        if (rows[at]!.table === "names" && rows[at]!.value !== undefined) sealedCount += 1
      }
      promises = writeRows(this.target.databases, rows)
    } catch (cause) {
      return this.fail(cause)
    }
    observeLater(this.target.databases.applied)
    this.sentAtMillis = this.options.nowMillis()
    Promise.all(promises).then(
      () => this.onWritten(),
      (error) => causeOf(error).then((cause) => this.fail(cause))
    )
  }

  private onWritten(): void {
    this.sentAtMillis = undefined
    try {
      this.verifyRowCounts()
    } catch (cause) {
      return this.fail(cause)
    }
    this.file.written()
    this.writing = undefined
    this.writingRows = []
    this.scheduleWrite()
    this.notifyListeners()
  }

  /** A surplus does not fail the write, because the last copy of a state and a recovery must go on. */
  private verifyRowCounts(): void {
    if (this.rowCountsMax.every(([table, max]) => (this.target.rowCountOf(table) ?? 0) <= max))
      return
    this.hasSurplusRows = true
    this.options.onSurplusRows()
  }

  /**
   * Handles a failed write. The unwritten changes stay visible. The node stops, and replays those changes
   * from the log at its next start.
   */
  private fail(cause: unknown): void {
    this.sentAtMillis = undefined
    this.failure ??= new StateWriteFailure({ operation: "commit", cause })
    Deferred.doneUnsafe(this.options.broken, Exit.fail(this.failure))
    this.notifyListeners()
  }

  private notifyListeners(): void {
    const { listeners } = this
    this.listeners = []
    for (const listener of listeners) listener()
  }
}

/**
 * Returns whether the changes affect the members, the writers or the encryption state (the sidecar). Such
 * changes are written immediately, because a starting node reads them before it replays the log.
 */
const isReadAtStart = (changes: Changes): boolean =>
  changes.has("members") || changes.has("writers") || changes.find("sidecar", "\0") !== undefined
