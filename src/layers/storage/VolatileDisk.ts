/**
 * Holds the data of the in-memory stores, for a node that has its log in a database and no directory
 * (SPEC §25).
 *
 * The disk keeps each row once, and no old commit. Nothing here outlives the process, so a commit counts as
 * durable at once. The tests' `MemoryDisk` extends this disk.
 * Proof: `test/layers/storage/VolatileDisk.test.ts`, `test/layers/node/SharedMemory.test.ts`.
 */
import * as UnpooledBytes from "../../domain/base/bytes/UnpooledBytes.ts"
import type { StoredChange } from "../../domain/encryption/names/StoredRows.ts"
import type { LogIndex, StateGeneration } from "../../domain/Ids.ts"
import type { Changes } from "../../domain/storage/Changes.ts"
import { type StateReader, type Table, tables } from "../../domain/storage/StateTransaction.ts"
import type { StateSize } from "../../services/storage/StateStore.ts"
import type { LogChanges } from "./LogTables.ts"
import {
  copyOf,
  emptySealedTables,
  type SealedTables,
  type Tables,
  write,
  writeSealed
} from "./MemoryTables.ts"

/** The stored tables at one moment. The copy shares its values with the state, which never changes one. */
export interface TablesCopy {
  /** The tables that the node reads. */
  readonly tables: Tables
  /** The source of the tables `meta` and `names`. */
  readonly sealedTables: SealedTables
}

/** The size of each row, by its plaintext key. A sealed row does not show the length of its name. */
class RowSizes {
  bytes = 0
  private readonly sizes = new Map<string, number>()

  set(key: string, value: Uint8Array | undefined): void {
    const size = value === undefined ? 0 : key.length + value.length
    this.bytes += size - (this.sizes.get(key) ?? 0)
    if (value === undefined) this.sizes.delete(key)
    else this.sizes.set(key, size)
  }
}

/** One generation of the state. */
export class VolatileState {
  /** The rows of a state whose key names are encrypted or whose rows have checksums. */
  sealedTables: SealedTables = emptySealedTables()
  /** The rows of any other state. These are the same tables, because a state changes its format in place. */
  tables: Tables = this.sealedTables
  private readonly rowSizes: Partial<Record<Table, RowSizes>> = {}
  /** Maps a commit to its rows with encrypted key names. `MemoryFile` fills this in before the commit. */
  readonly sealedRows = new WeakMap<Changes, ReadonlyArray<StoredChange>>()
  /** The applied index at which this state was copied or installed. `undefined` for a node's first state. */
  writtenAnew: LogIndex | undefined = undefined
  /** True if this state stands for a file that cannot be opened. */
  isLost = false

  /** The tables that the node reads: `sealedTables` if they are in use, and otherwise `tables`. */
  get storedTables(): Tables {
    return this.sealedTables.meta.size > 0 ? this.sealedTables : this.tables
  }

  /** The size of a table's keys and values as readers see them, which is what the quota counts. */
  bytesOf(table: Table): number {
    return this.rowSizes[table]?.bytes ?? 0
  }

  /** Makes changes visible. */
  show(changes: Changes): void {
    const rows = this.sealedRows.get(changes)
    if (rows === undefined) write(this.tables, changes, UnpooledBytes.copyOf)
    else writeSealed(this.sealedTables, rows, UnpooledBytes.copyOf)
    changes.forEach((table, key, { value }) => {
      this.rowSizes[table] ??= new RowSizes()
      this.rowSizes[table].set(key, value)
    })
  }

  /** Called after `show`. Only a state that can lose commits has work here and in `flush`. */
  keep(_changes: Changes): void {}

  flush(): void {}
}

/** The log environment and the states of one node. */
export class VolatileDisk<State extends VolatileState = VolatileState> {
  /**
   * The log entries as stored records, keyed by index. Each record is
   * `term(8) ‖ kind(1) ‖ data ‖ checksum(4)`, with sizes in bytes. A record is durable as soon as it is in
   * this map. If a test damages a record, the node refuses to start, or halts when it reads the record.
   */
  readonly entries = new Map<number, Buffer>()
  /** Small records of the log environment, by name: `hardState`, `formatVersion`. */
  readonly meta = new Map<string, Buffer>()
  /** The node's name, identity, boot count and epochs. `undefined` until a node first starts on this disk. */
  local: Buffer | undefined = undefined
  /** The node's states by generation: the current state and any staged states. */
  protected readonly states = new Map<StateGeneration, State>()
  /** The generation of the state in use. The store sets it at startup and when it installs a snapshot. */
  generation = 0 as StateGeneration
  /** The state that a rebuild has set aside, until a scrub removes it. */
  asideState: State | undefined = undefined
  /** Whether the disk is open. Like a data directory, the disk can be used by one node at a time. */
  isOpen = false
  /**
   * The number of crashes so far. A store remembers this number when it opens the disk. Once the number has
   * changed, that store's writes are rejected.
   */
  opening = 0
  /** The free space that the node sees. A test sets it; writes do not reduce it. */
  freeBytes = Number.MAX_SAFE_INTEGER
  /** How long a log write takes on Effect's clock. The write is acknowledged only after that time. */
  logWriteMillis = 0
  private readonly stateClass: new () => State

  constructor(stateClass: new () => State) {
    this.stateClass = stateClass
  }

  /**
   * The applied index at which the current state was copied or installed. `undefined` for the first state.
   */
  get writtenAnew(): LogIndex | undefined {
    return this.state.writtenAnew
  }

  /** Returns the size of the named tables as readers see them. An empty list means all tables. */
  sizeOf(names: ReadonlyArray<Table>): StateSize {
    const { state } = this
    const selection: ReadonlyArray<Table> = names.length === 0 ? tables : names
    return {
      rowCount: selection.reduce((count, table) => count + state.tables[table].size, 0),
      usedBytes: selection.reduce((bytes, table) => bytes + state.bytesOf(table), 0)
    }
  }

  /** The generations that have a state on this disk. */
  get generations(): ReadonlyArray<StateGeneration> {
    return [...this.states.keys()]
  }

  /**
   * Makes this generation current and removes all others, except those in `staged`. Returns whether the
   * generation has a state. For generation 0 the result is always true, because that state is created on
   * first use.
   */
  openState(generation: StateGeneration, staged: ReadonlyArray<StateGeneration> = []): boolean {
    this.generation = generation
    for (const other of this.generations)
      if (other !== generation && !staged.includes(other)) this.states.delete(other)
    return generation === 0 || this.states.has(generation)
  }

  /** Creates an empty state next to the current state. */
  stageState(generation: StateGeneration): State {
    const state = new this.stateClass()
    this.states.set(generation, state)
    return state
  }

  /** Discards the state of this generation, if there is one. */
  removeState(generation: StateGeneration): void {
    this.states.delete(generation)
  }

  /** The current state, which is created on first use. */
  get state(): State {
    return this.states.get(this.generation) ?? this.stageState(this.generation)
  }

  /** Commits atomically to the log environment. Only a `MemoryDisk` returns a fault. */
  writeLog(_opening: number, changes: LogChanges): Error | undefined {
    if (changes.remove !== undefined) {
      const { from, until } = changes.remove
      for (let index: number = from; index < until; index++) this.entries.delete(index)
    }
    for (const { index, record } of changes.entries) this.entries.set(index, record)
    for (const { name, record } of changes.records) {
      if (name === "local") this.local = record
      else this.meta.set(name, record)
    }
    return undefined
  }

  /** Commits atomically to the state. Only a `MemoryDisk` returns a fault. */
  commit(changes: Changes): Error | undefined {
    this.state.show(changes)
    return undefined
  }

  /** Makes all commits so far durable. */
  flush(): void {
    this.state.flush()
  }

  /** Returns a reader of the durable rows. `latest` reads the last commit. */
  durableReader(latest: StateReader): StateReader {
    return latest
  }

  /** Copies the durable tables of the current state. */
  copyDurable(): TablesCopy {
    const sealedTables = copyOf(this.state.sealedTables)
    return { sealedTables, tables: sealedTables }
  }
}
