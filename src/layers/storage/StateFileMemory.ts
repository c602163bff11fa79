/**
 * Encrypts the key names of one state on a {@link VolatileDisk}, with the same code as the LMDB store
 * (SPEC §8).
 *
 * Proof: `test/contracts/SealedNames.ts`.
 */

import { createHash } from "node:crypto"
import type { KeyLookup } from "../../domain/encryption/Envelope.ts"
import { lockedReader, StateFile } from "../../domain/encryption/names/StateFile.ts"
import {
  prefixOf,
  type StoredChange,
  type StoredReader
} from "../../domain/encryption/names/StoredRows.ts"
import type { GroupId } from "../../domain/Ids.ts"
import { type Changes, keyText } from "../../domain/storage/Changes.ts"
import * as FormatVersion from "../../domain/storage/FormatVersion.ts"
import { assertKey, type StateReader, tables } from "../../domain/storage/StateTransaction.ts"
import type { SealedTables, Tables } from "./MemoryTables.ts"
import type { VolatileState } from "./VolatileDisk.ts"

/**
 * Returns a reader that reads the tables `meta` and `names` from `sealed`, and all other tables from
 * `source`. A file of the first format has neither table.
 */
export const readerOf = (source: () => Tables, sealed: () => SealedTables): StoredReader => {
  const tableOf = (table: keyof SealedTables) =>
    table === "meta" || table === "names" ? sealed()[table] : source()[table]
  return {
    get: (table, key, bytesMax) => {
      assertKey(key)
      const value = tableOf(table).get(keyText(key))
      return value === undefined ? undefined : Buffer.from(value.subarray(0, bytesMax))
    },
    range: (table, range) => tableOf(table).range(range),
    walk: (table, key, direction) => tableOf(table).walk(key, direction)
  }
}

/** A mutable wrapper around the `StateFile` of one state on a memory disk. */
export class MemoryFile {
  readonly file: StateFile
  private readonly state: VolatileState
  private isUnlocked = false

  /** Opens the state's file. Throws `RecordCorrupted` if one of its records is damaged. */
  constructor(state: VolatileState, groupId: GroupId) {
    const sealed = () => state.sealedTables
    const source = () => state.storedTables
    this.state = state
    let drawCount = 0
    // Generate deterministic bytes instead of random bytes, so that a simulation can be repeated.
    const drawBytes = (outputLength: number) =>
      createHash("shake128", { outputLength }).update(String(drawCount++)).digest()
    this.file = new StateFile({ groupId, stored: readerOf(source, sealed), drawBytes })
  }

  unlock(keys: KeyLookup, cacheBytes?: number): void {
    this.file.unlock(keys, cacheBytes)
    this.isUnlocked = true
  }

  /**
   * Prevents reads of encrypted rows before `unlock` is called. For an unlocked or plaintext file, returns
   * `reader` unchanged.
   */
  guarded(reader: StateReader): StateReader {
    return this.isUnlocked || this.file.head === undefined ? reader : lockedReader(reader)
  }

  /** Computes the encrypted rows for `changes`. Then calls `commit`, which writes them to the disk. */
  write<A>(changes: Changes, commit: () => A): A {
    const rows = this.file.rowsFor(changes)
    if (this.file.version !== FormatVersion.first) {
      this.state.sealedRows.set(
        changes,
        this.state.sealedTables.meta.size > 0 ? rows : [...this.rowsWithoutNames(), ...rows]
      )
    }
    const result = commit()
    this.file.written()
    return result
  }

  /** Returns the rows of `members` and the other tables whose keys stay plaintext even in a sealed file. */
  private rowsWithoutNames(): ReadonlyArray<StoredChange> {
    return tables
      .filter((table) => prefixOf(table) === 0)
      .flatMap((table) => this.state.tables[table].range({}).map((row) => ({ table, ...row })))
  }
}
