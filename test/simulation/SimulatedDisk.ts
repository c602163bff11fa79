/** A memory disk that reports every write to an observer, and can lose power in the middle of a write. */
import * as Result from "effect/Result"
import type { GroupId, StateGeneration } from "../../src/domain/Ids.ts"
import * as AppliedRecord from "../../src/domain/replication/apply/AppliedRecord.ts"
import * as LocalRecord from "../../src/domain/replication/log/LocalRecord.ts"
import * as Note from "../../src/domain/replication/log/Note.ts"
import * as SnapshotPointerRecord from "../../src/domain/replication/log/SnapshotPointerRecord.ts"
import type { Changes } from "../../src/domain/storage/Changes.ts"
import * as Attempt from "../../src/layers/storage/Attempt.ts"
import type { LogChanges } from "../../src/layers/storage/LogEnvironment.ts"
import { MemoryDisk, type MemoryState } from "../../src/layers/storage/MemoryDisk.ts"
import { copyOf, type Tables } from "../../src/layers/storage/MemoryTables.ts"
import type { KeyFile } from "../../src/layers/storage/NodeIdentityFile.ts"
import { kekValue } from "../support/MemoryNode.ts"

export const groupId = 0 as GroupId

/** Every value of a simulated writer begins with this word. */
export const hasPlaintext = (bytes: Uint8Array): boolean =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes("value ")

/** An entry as it was written. The checksum covers the whole record. */
export interface Written {
  readonly term: number
  readonly checksum: number
}

/** One write to a state: a commit, a step of the sweep, or a batch of a snapshot. */
export interface Write {
  /** The name of the disk. */
  readonly name: string
  readonly state: MemoryState
  readonly isStaged: boolean
  readonly changes: Changes
}

export type Occasion = "a crash" | "an install" | "a copy" | "the run"

/** Observes the state files of a disk, including their physical rows. */
export interface FileWatch {
  readonly willWrite: (write: Write) => void
  readonly written: (write: Write) => void
  /** Called when a node could next start from the durable rows of this state. */
  readonly inspect: (name: string, state: MemoryState, occasion: Occasion) => void
}

export interface DiskWatch {
  readonly files?: FileWatch
  /** Called before the write, whether or not it will succeed. */
  readonly logGiven: (disk: SimulatedDisk, changes: LogChanges) => void
  /** `replaced` holds the previous entries at the indexes that were overwritten or removed. */
  readonly logChanged: (
    disk: SimulatedDisk,
    changes: LogChanges,
    replaced: ReadonlyMap<number, Written>
  ) => void
  readonly stateChanges: (disk: SimulatedDisk, changes: Changes) => void
  /** Called when a crash or a snapshot replaces the state of the last commit. */
  readonly stateReplaced: (disk: SimulatedDisk) => void
}

export interface Tear {
  readonly isKept: boolean
  readonly onTorn: () => void
}

interface Synced {
  readonly beginsAfter: number
  readonly beginsAfterTerm: number
  readonly entries: ReadonlyMap<number, Buffer>
  readonly meta: ReadonlyMap<string, Buffer>
  readonly written: ReadonlyMap<number, Written>
}

export const writtenOf = (record: Uint8Array): Written => {
  const bytes = Buffer.from(record.buffer, record.byteOffset, record.length)
  return { term: bytes.readUIntBE(2, 6), checksum: bytes.readUInt32BE(bytes.length - 4) }
}

export const appliedIn = (tables: Tables): AppliedRecord.AppliedRecord | undefined => {
  const [row] = tables.applied.range({})
  return row === undefined ? undefined : Result.getOrThrow(AppliedRecord.decode(groupId, row.value))
}

export class SimulatedDisk extends MemoryDisk {
  readonly name: string
  /** The entries as they were written, ignoring later damage. */
  readonly written = new Map<number, Written>()
  /** The index and the term of the entry that precedes the log's first entry. */
  beginsAfter = 0
  beginsAfterTerm = 0
  nextTear: Tear | undefined = undefined
  /** True while a flipped bit has not been repaired. */
  isDamaged = false
  /** Called once, when an injected fault fails a write. */
  refused: () => void = () => {}
  /** Called for every failed write, after which the node must stop. */
  onRefused: () => void = () => {}
  /** The history of the node's epochs, oldest first. */
  readonly epochCopies: Array<LocalRecord.LocalRecord["epochs"]> = []
  /** The content of `NODE-KEY`. */
  nodeKey: Buffer | undefined = undefined
  /** What the node's KEK source gives: the fill byte of a KEK, after this many milliseconds. */
  readonly kekSource = { value: kekValue, millis: 0 }
  /** Replaced states whose files are not removed yet. */
  readonly oldStates = new Set<MemoryState>()
  /** Called after each commit of the state. */
  onCommit: (changes: Changes) => void = () => {}
  /** The states that a plaintext value was ever written to. A real file keeps it in a freed page. */
  readonly heldPlaintext = new WeakSet<MemoryState>()
  /** The states whose stored rows a fault has damaged. The checks of files leave them out. */
  readonly damagedStates = new WeakSet<MemoryState>()
  /** The last damaged state that its node has marked. I6 leaves it out. */
  markedState: MemoryState | undefined = undefined
  isRolledBack = false
  /** Called after each write that has reached the log. */
  onLogWrite: (changes: LogChanges) => void = () => {}
  private readonly watch: DiskWatch
  private readonly isUnsynced: boolean
  private readonly staged = new Map<StateGeneration, MemoryState>()
  /** The log before its last write. Only kept if a planted bug makes the disk lose that write. */
  private synced: Synced | undefined = undefined

  constructor(name: string, watch: DiskWatch, isUnsynced = false) {
    super()
    this.isUnsynced = isUnsynced
    this.name = name
    this.watch = watch
  }

  /** The reason of the stored mark. A cleared mark leaves an empty note. */
  get mark(): string | undefined {
    return Note.decode(groupId, Note.damage, this.meta.get(Note.damage))?.toString()
  }

  get isStateDamaged(): boolean {
    return this.damagedStates.has(this.staged.get(this.generation)!)
  }

  /** Returns a function that says whether the state of this moment, or the state by then, is damaged. */
  damageFromNow(): () => boolean {
    const state = this.staged.get(this.generation)!
    return () => this.damagedStates.has(state) || this.isStateDamaged
  }

  override writeLog(opening: number, changes: LogChanges): Error | undefined {
    if (opening === this.opening) this.watch.logGiven(this, changes)
    const tear = opening === this.opening ? this.nextTear : undefined
    if (tear?.isKept === false) return this.tearWrite(tear)
    const fault =
      opening === this.opening && this.nextLogFault === undefined
        ? this.writeThrough(opening, changes)
        : super.writeLog(opening, changes)
    if (opening === this.opening && fault !== undefined) this.reportRefusal()
    return tear === undefined ? fault : this.tearWrite(tear)
  }

  override commit(changes: Changes): Error | undefined {
    this.watch.stateChanges(this, changes)
    const fault = super.commit(changes)
    if (fault !== undefined) this.reportRefusal()
    this.onCommit(changes)
    return fault
  }

  /** `NODE-KEY` as a node sees it until its next crash. */
  keyFile(): KeyFile {
    const { opening } = this
    return {
      read: () => this.nodeKey,
      replace: (content) =>
        Attempt.sync(() => {
          if (opening !== this.opening) throw new Error("the disk has lost power")
          this.nodeKey = content
        })
    }
  }

  override crash(options: { readonly keptCommits: number }): void {
    super.crash(options)
    this.loseUnsynced()
    this.nextTear = undefined
    this.refused = () => {}
    this.watch.stateReplaced(this)
    this.inspect("a crash")
  }

  override stageState(generation: StateGeneration): MemoryState {
    const state = super.stageState(generation)
    this.staged.set(generation, state)
    const show = state.show.bind(state)
    state.show = (changes) => {
      const write = { name: this.name, state, isStaged: generation !== this.generation, changes }
      const files = this.damagedStates.has(state) ? undefined : this.watch.files
      files?.willWrite(write)
      show(changes)
      changes.forEach((table, _, { value }) => {
        if (table === "kv" && value !== undefined && hasPlaintext(value))
          this.heldPlaintext.add(state)
      })
      files?.written(write)
    }
    return state
  }

  /** Has the durable rows of the current state checked. */
  inspect(occasion: Occasion): void {
    const state = this.staged.get(this.generation)
    if (state !== undefined && !this.isStateDamaged)
      this.watch.files?.inspect(this.name, state, occasion)
  }

  /** Copies the disk now, even if it is in use: the whole log, and the flushed part of the state. */
  copy(watch: DiskWatch, name = this.name): SimulatedDisk {
    const copy = new SimulatedDisk(name, watch)
    this.copyTo(copy)
    return copy
  }

  /** Puts an earlier copy in the place of the whole volume. The node must be down. */
  rollBack(copy: SimulatedDisk): void {
    this.isRolledBack = true
    copy.copyTo(this)
    this.watch.stateReplaced(this)
  }

  private copyTo(copy: SimulatedDisk): void {
    for (const part of ["entries", "meta", "written"] as const) {
      const target: Map<unknown, unknown> = copy[part]
      target.clear()
      for (const [key, value] of this[part]) target.set(key, value)
    }
    copy.local = this.local
    copy.beginsAfter = this.beginsAfter
    copy.beginsAfterTerm = this.beginsAfterTerm
    for (const generation of this.generations) {
      const state = copy.stageState(generation)
      state.durableTables = copyOf(this.staged.get(generation)!.durableTables)
      state.tables = copyOf(state.durableTables)
      state.durableSealedTables = copyOf(this.staged.get(generation)!.durableSealedTables)
      state.sealedTables = copyOf(state.durableSealedTables)
    }
    copy.generation = this.generation
    copy.inspect("a copy")
  }

  override openState(
    generation: StateGeneration,
    staged?: ReadonlyArray<StateGeneration>
  ): boolean {
    const isOther = generation !== this.generation
    const exists = super.openState(generation, staged)
    if (isOther && exists) {
      this.watch.stateReplaced(this)
      this.inspect("an install")
    }
    return exists
  }

  /** Returns the term of the entry at this index, or of the entry that precedes the log; 0 if unknown. */
  termAt(index: number): number {
    if (index === this.beginsAfter) return this.beginsAfterTerm
    return this.written.get(index)?.term ?? 0
  }

  holds(index: number, term: number): boolean {
    const { beginsAfter, written } = this.synced ?? this
    return index <= beginsAfter || written.get(index)?.term === term
  }

  private reportRefusal(): void {
    this.refused()
    this.refused = () => {}
    this.onRefused()
  }

  private writeThrough(opening: number, changes: LogChanges): Error | undefined {
    if (this.isUnsynced) this.keepSynced()
    const fault = super.writeLog(opening, changes)
    const replaced = new Map<number, Written>()
    const replace = (index: number, entry: Written | undefined) => {
      const before = this.written.get(index)
      if (before !== undefined && before.term !== entry?.term) replaced.set(index, before)
      if (entry === undefined) this.written.delete(index)
      else this.written.set(index, entry)
    }
    const { from, until } = changes.remove ?? { from: 0, until: 0 }
    for (let index: number = from; index < until; index++) replace(index, undefined)
    for (const { index, record } of changes.entries) replace(index, writtenOf(record))
    const local = changes.records.find(({ name }) => name === "local")
    if (local !== undefined) this.keepEpochs(local.record)
    const pointer = changes.records.find(({ name }) => name === "snapshotPointer")
    if (pointer !== undefined) {
      const decoded = SnapshotPointerRecord.decode(groupId, pointer.record)
      const { index, term } = Result.getOrThrow(decoded)
      this.beginsAfter = index
      this.beginsAfterTerm = term
    }
    this.watch.logChanged(this, changes, replaced)
    this.onLogWrite(changes)
    return fault
  }

  private keepEpochs(record: Uint8Array): void {
    const { epochs } = Result.getOrThrow(LocalRecord.decode(groupId, record))
    const isNew = [...epochs].some(
      ([keyId, epoch]) => this.epochCopies.at(-1)?.get(keyId) !== epoch
    )
    if (isNew || this.epochCopies.length === 0) this.epochCopies.push(epochs)
  }

  private keepSynced(): void {
    const { beginsAfter, beginsAfterTerm, entries, meta, written } = this
    this.synced = {
      beginsAfter,
      beginsAfterTerm,
      entries: new Map(entries),
      meta: new Map(meta),
      written: new Map(written)
    }
  }

  private loseUnsynced(): void {
    if (this.synced === undefined) return
    this.beginsAfter = this.synced.beginsAfter
    this.beginsAfterTerm = this.synced.beginsAfterTerm
    for (const part of ["entries", "meta", "written"] as const) {
      const target: Map<unknown, unknown> = this[part]
      target.clear()
      for (const [key, value] of this.synced[part]) target.set(key, value)
    }
    this.synced = undefined
  }

  private tearWrite(tear: Tear): Error {
    this.nextTear = undefined
    this.nextLogFault = new Error("the power failed during a write")
    tear.onTorn()
    return this.nextLogFault
  }
}
