/**
 * Translates between the store's tables and the rows on disk, for one state file (SPEC §8). In a sealed
 * file the names are encrypted, and in a plaintext file they are not. Callers use both kinds in the same way.
 *
 * **Invariants**
 * 1. A row and its entry in the name tree are always written in the same transaction.
 * 2. If the encryption key is missing, the operation throws. Names are never written in plaintext instead.
 * 3. Names are encrypted under the storage key that is active in the transaction that writes them.
 * 4. A sealed file never becomes a plaintext file again.
 * 5. All rows of `kv`, `history` and `leases` have checksums, or none has. Callers never see those bytes.
 *
 * Proof: `StateFile.test.ts`, `test/contracts/SealedNames.ts`.
 */

import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { GroupId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import * as Level from "../../membership/level/Level.ts"
import { type Changes, keyText } from "../../storage/Changes.ts"
import * as FormatVersion from "../../storage/FormatVersion.ts"
import { isBeforeStart, type StateReader, type Table } from "../../storage/StateTransaction.ts"
import * as LeaseRecord from "../../store/lease/LeaseRecord.ts"
import * as SessionRecord from "../../store/session/SessionRecord.ts"
import type { DataKey } from "../DataKey.ts"
import * as Envelope from "../Envelope.ts"
import * as RequiredKey from "../RequiredKey.ts"
import { CheckedReader, ofRecords } from "./CheckedReader.ts"
import * as NameKeys from "./NameKeys.ts"
import * as NameSealing from "./NameSealing.ts"
import * as NamesRecord from "./NamesRecord.ts"
import * as RowChecksum from "./RowChecksum.ts"
import { SealedReader } from "./SealedReader.ts"
import { type RowChange, SealedWriter, type Options as WriterOptions } from "./SealedWriter.ts"
import * as StoredRows from "./StoredRows.ts"

export interface Options extends WriterOptions {
  readonly groupId: GroupId
}

/**
 * The cache size for building a file, and for reading a point-in-time view. A small cache is enough, because
 * both tasks access the names mostly in order.
 */
const smallCacheBytes = Limits.mebibyte

/**
 * A mutable object that represents one open state file.
 *
 * One write can combine several commits. Call `observe` for each commit. Then call `rowsFor` and `written`
 * once for the whole write. Writes must not overlap.
 */
export class StateFile {
  /**
   * Reads the rows on disk. While a write to a sealed file is in progress, this reader can miss the rows of
   * that write, so the caller must overlay its own pending changes.
   */
  readonly reader: StateReader
  /** The fixed fields of a sealed file's `names` record, or `undefined` for a plaintext file. */
  head: NamesRecord.Head | undefined
  /** True in the formats 3 and 4. */
  hasChecksums: boolean
  private readonly options: Options
  private readonly sealing: NameSealing.NameSealing
  private current: StateReader
  private writer: SealedWriter | undefined = undefined
  private keys: Envelope.KeyLookup = () => undefined
  private cacheBytes = smallCacheBytes
  /**
   * The data key from which the next write must derive a new name key. Keeping only the data key's id would
   * not be enough, because the keystore may already be closed at the time of that write.
   */
  private nextKey: DataKey | undefined = undefined
  /** Whether this plaintext file can still be sealed in place, without copying it to a new file. */
  private isConvertible: boolean

  /** Opens the file. This needs no key, because it reads only plaintext records. Throws `RecordCorrupted`. */
  constructor(options: Options) {
    const { groupId, stored } = options
    this.options = options
    this.head = recordIn(stored, groupId)
    this.hasChecksums = hasChecksumsIn(stored, groupId)
    this.current =
      this.head === undefined
        ? plaintextReader(stored, groupId, this.hasChecksums)
        : lockedReader(stored)
    this.isConvertible = this.head === undefined && !NameSealing.hasHeldKey(stored, groupId)
    this.sealing = new NameSealing.NameSealing(groupId)
    this.sealing.observeStored(stored)
    this.reader = withSessions(stored, groupId, () => this.current)
  }

  /** True if a write is needed even without changes, to switch to a new key or to reseal tree nodes. */
  get hasWork(): boolean {
    return this.nextKey !== undefined || this.writer?.isSweeping === true
  }

  /**
   * Passes the data keys to this file. Throws `RecordCorrupted` if the file is sealed and the keys cannot
   * decrypt it.
   */
  unlock(keys: Envelope.KeyLookup, cacheBytes = smallCacheBytes): void {
    const { groupId, stored } = this.options
    this.keys = keys
    this.cacheBytes = cacheBytes
    if (this.writer !== undefined) this.writer.reader.cache.bytesMax = cacheBytes
    else if (this.head !== undefined) {
      const record = recordIn(stored, groupId)!
      const dataKey = keys(Envelope.keyIdOf(record.envelope))
      if (dataKey === undefined) {
        throw new RecordCorrupted({ record: "names", groupId, reason: "inconsistent" })
      }
      this.useKeys(NameKeys.make(groupId, record, dataKey).withCarriedOf(record))
    }
  }

  /**
   * Checks whether a commit starts the sealing of names or rotates the storage data key. Call this for each
   * commit, before its changes are written.
   */
  observe(changes: Changes): void {
    const { sealing } = this
    const hasHead = sealing.observe(changes)
    // If `storageEnvelopeRevision` is above 0, user data was written before encryption was enabled. That data
    // may have left other members with plaintext files. Keep this file plaintext like theirs, even if it
    // holds no user data yet.
    if (sealing.sidecar !== undefined && sealing.sidecar.storageEnvelopeRevision > 0) {
      this.isConvertible = false
    }
    if (hasHead) this.chooseKey()
    if (hasKeys(changes) && this.nextKey === undefined) this.isConvertible = false
  }

  /**
   * Like `observe`, for a new file into which an existing state is being copied. The first write must include
   * the encryption state and the configuration, because they decide whether names are sealed.
   */
  observeCopied(changes: Changes): void {
    if (this.sealing.observe(changes)) this.chooseKey()
  }

  /**
   * Starts a write, and returns the rows to store on disk. If this write converts the file to a sealed file,
   * the existing lease rows are added to `changes`, because they must be stored again under random ids.
   * Throws `RecordCorrupted`.
   */
  rowsFor(changes: Changes): ReadonlyArray<StoredRows.StoredChange> {
    const previousVersion = this.version
    this.beginChecksums()
    const bareRows = this.bareRowsFor(changes)
    const rows = this.hasChecksums ? bareRows.map(RowChecksum.added) : bareRows
    if (this.version === previousVersion) return rows
    const value = FormatVersion.encode("state", this.options.groupId, this.version)
    return [{ table: "meta", key: FormatVersion.key, value }, ...rows]
  }

  /** The most rows that each table may gain in the write in progress. Only a sealed file knows that. */
  get growth(): ReadonlyMap<StoredRows.StoredTable, number> {
    return this.writer?.growth ?? new Map()
  }

  /** The file's format version, once the write in progress has ended. */
  get version(): number {
    const { hasChecksums, head } = this
    return FormatVersion.stateVersionOf({ hasChecksums, isSealed: head !== undefined })
  }

  /** Checksums begin only while the tables on disk are empty, so the readers can switch before the write. */
  private beginChecksums(): void {
    const { groupId, stored } = this.options
    if (this.hasChecksums || this.sealing.level < Level.rowChecksums) return
    if (StoredRows.namedTables.some((table) => StoredRows.hasRows(stored, table))) return
    this.hasChecksums = true
    if (this.writer !== undefined) this.writer.reader.hasChecksums = true
    else if (this.head === undefined) this.current = plaintextReader(stored, groupId, true)
  }

  private bareRowsFor(changes: Changes): ReadonlyArray<StoredRows.StoredChange> {
    const { groupId, stored } = this.options
    const { nextKey } = this
    this.nextKey = undefined
    if (this.writer !== undefined) return this.writer.rowsFor(listOf(changes), nextKey)
    if (nextKey === undefined) {
      const rows = listOf(changes)
      const isSafe = this.head === undefined || !rows.some(({ key, table }) => hasName(table, key))
      invariant(isSafe, "a sealed file is unlocked before a name is written")
      this.isConvertible &&= !hasKeys(changes)
      return rows
    }
    const leases = this.current.range("leases", {})
    const removals = leases.map(({ key, value }): StoredRows.StoredChange => {
      const text = keyText(key)
      if (changes.find("leases", text) === undefined) changes.set("leases", text, { key, value })
      return { table: "leases", key, value: undefined }
    })
    const salt = Uint8Array.from(this.options.drawBytes(NamesRecord.saltBytes))
    this.head = { salt, plaintextUntil: NameSealing.plaintextUntilOf(stored, groupId) }
    const writer = this.useKeys(NameKeys.make(groupId, this.head, nextKey))
    writer.beginConversion()
    return [...removals, ...writer.rowsFor(listOf(changes), undefined)]
  }

  /** Ends the write. Call this only after the written rows can be read from the disk. */
  written(): void {
    this.writer?.written()
  }

  /** Returns a reader for `moment`, a point-in-time view of the disk. The view must have just been opened. */
  readerAt(moment: StoredRows.StoredReader): StateReader {
    const reader = this.namesAt(moment)
    return withSessions(moment, this.options.groupId, () => reader)
  }

  private namesAt(moment: StoredRows.StoredReader): StateReader {
    const { groupId } = this.options
    const hasChecksums = hasChecksumsIn(moment, groupId)
    if (moment.get("meta", NamesRecord.key) === undefined)
      return plaintextReader(moment, groupId, hasChecksums)
    // The write in progress may rotate the name key. `keys` includes both the old and the new name key, so it
    // can decrypt a view from before or after that write.
    const keys = this.writer?.reader.keys
    if (keys === undefined) return lockedReader(moment)
    const reader = new SealedReader(moment, keys, smallCacheBytes)
    reader.hasChecksums = hasChecksums
    return reader
  }

  /** Returns the rows of `moment` as they are stored, but without their checksums. This needs no key. */
  storedAt(moment: StoredRows.StoredReader): StoredRows.StoredReader {
    return hasChecksumsIn(moment, this.options.groupId) ? RowChecksum.stripped(moment) : moment
  }

  private chooseKey(): void {
    const { keyId } = this.sealing
    const isSealed = this.head !== undefined
    if (keyId === undefined || !(isSealed || this.isConvertible || this.nextKey)) return
    if (keyId === this.nextKey?.id) return
    const isActive = keyId === this.writer?.reader.keys.active.id
    this.nextKey = isActive ? undefined : RequiredKey.get(this.keys, keyId, this.options.groupId)
  }

  private useKeys(keys: NameKeys.NameKeys): SealedWriter {
    const reader = new SealedReader(this.options.stored, keys, this.cacheBytes)
    reader.hasChecksums = this.hasChecksums
    this.current = reader
    this.writer = new SealedWriter(reader, this.options)
    return this.writer
  }
}

/** Returns the record of a sealed file, or `undefined` for a plaintext file. Throws `RecordCorrupted`. */
function recordIn(
  stored: StoredRows.StoredReader,
  groupId: GroupId
): NamesRecord.NamesRecord | undefined {
  const record = stored.get("meta", NamesRecord.key)
  return record && Result.getOrThrow(NamesRecord.decode(groupId, record))
}

/** A file in memory has no version record until it leaves the first format. Throws `RecordCorrupted`. */
function hasChecksumsIn(stored: StoredRows.StoredReader, groupId: GroupId): boolean {
  const record = stored.get("meta", FormatVersion.key)
  if (record === undefined) return false
  const version = Result.getOrThrow(FormatVersion.check("state", groupId, record))
  return FormatVersion.stateFormatOf(version).hasChecksums
}

const byTable = (readerOf: (table: Table) => StateReader): StateReader => ({
  get: (table, key, bytesMax) => readerOf(table).get(table, key, bytesMax),
  range: (table, range) => readerOf(table).range(table, range),
  get createRevisionOf() {
    return readerOf("kv").createRevisionOf
  }
})

/** The table `sessions` is the same in every format: its records have checksums, and are stored by key. */
function withSessions(
  stored: StoredRows.StoredReader,
  groupId: GroupId,
  others: () => StateReader
): StateReader {
  const check = ofRecords((row) => SessionRecord.isSound(groupId, row))
  const sessions = new CheckedReader(stored, groupId, check)
  return byTable((table) => (table === "sessions" ? sessions : others()))
}

function plaintextReader(
  stored: StoredRows.StoredReader,
  groupId: GroupId,
  hasChecksums: boolean
): StateReader {
  if (hasChecksums) {
    const rows = new CheckedReader(stored, groupId, RowChecksum)
    return byTable((table) => (StoredRows.prefixOf(table) === 0 ? stored : rows))
  }
  const check = ofRecords((row) => LeaseRecord.isSound(groupId, row))
  const [leases, others] = [
    new CheckedReader(stored, groupId, check),
    orderedReader(stored, groupId)
  ]
  return byTable((table) => (table === "leases" ? leases : others))
}

/** A damaged key can lead a range back below its start. A caller that reads page by page would never end. */
const orderedReader = (stored: StateReader, groupId: GroupId): StateReader => ({
  get: stored.get,
  range: (table, range) => {
    const rows = stored.range(table, range)
    if (range.isTolerant || rows.length === 0) return rows
    if ([rows[0]!, rows.at(-1)!].every(({ key }) => !isBeforeStart(range, key))) return rows
    throw new RecordCorrupted({ record: table, groupId, reason: "inconsistent" })
  }
})

const hasKeys = (changes: Changes): boolean => changes.has("kv") || changes.has("history")

const hasName = (table: Table, key: Uint8Array): boolean =>
  StoredRows.prefixOf(table) !== 0 || StoredRows.isPrivate(table, key)

function listOf(changes: Changes): Array<RowChange> {
  const rows: Array<RowChange> = []
  changes.forEach((table, _text, { key, value }) => {
    rows.push({ table, key, value })
  })
  return rows
}

/**
 * Returns a reader for a sealed file whose keys are not available yet. It can read only the plaintext rows,
 * and throws for any other row.
 */
export function lockedReader(stored: StateReader): StateReader {
  const assertPublic = (isPublic: boolean) =>
    invariant(isPublic, "a sealed file is unlocked before a name is read")
  return {
    get: (table, key, bytesMax) => {
      assertPublic(!hasName(table, key))
      return stored.get(table, key, bytesMax)
    },
    range: (table, range) => {
      assertPublic(StoredRows.prefixOf(table) === 0)
      const rows = stored.range(table, range)
      assertPublic(!rows.some(({ key }) => hasName(table, key)))
      return rows
    }
  }
}
