/**
 * Implements a state machine's value store on the `kv` table. It assigns revisions, adds a header to each
 * value, and encrypts the value (SPEC §5, §6, §8).
 *
 * Values are sealed only here, during apply, so every replica and every replay writes the same bytes. A flag
 * in the header says whether a value is sealed. The code never guesses from the value's content.
 * Proof: `SealedValueStore.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { Counters } from "../../base/telemetry/Counters.ts"
import * as Envelope from "../../encryption/Envelope.ts"
import * as RequiredKey from "../../encryption/RequiredKey.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import * as StorageEnvelope from "../../encryption/StorageEnvelope.ts"
import type { GroupId, LeaseId, Revision } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import {
  type Row,
  restOf,
  type StateReader,
  type StateTransaction
} from "../../storage/StateTransaction.ts"
import * as DeadlineIndex from "../../store/expiry/DeadlineIndex.ts"
import { ValueCorrupted } from "../../store/kv/Errors.ts"
import * as Span from "../../store/kv/Span.ts"
import * as Value from "../../store/kv/Value.ts"
import * as LeaseTable from "../../store/lease/LeaseTable.ts"
import type {
  KeyedValue,
  KeyRevisions,
  RangePage,
  RangeQuery,
  StoredValue,
  ValueReader,
  ValueStore
} from "../../store/machine/ValueStore.ts"
import type { NotedChanges } from "../../store/watch/NotedChanges.ts"

/** The context needed to read a value. */
export interface Reading {
  readonly counters: Counters
  readonly groupId: GroupId
  readonly keys: Envelope.KeyLookup
  readonly sidecar: SidecarState.SidecarState
  readonly revision: Revision
  /** True if the store verifies a checksum of each header that it returns. */
  readonly hasChecksums?: boolean | undefined
  /** True if the cluster has one member. That member has no peer to differ from, or to rebuild from. */
  readonly isSole?: boolean | undefined
}

/**
 * Returns a read-only view of the applied state. Do not keep the view, because its revision becomes outdated.
 */
export const reader = (state: StateReader, reading: Reading): ValueReader => ({
  revision: reading.revision,
  get: (key) => {
    const stored = state.get("kv", key)
    return stored === undefined ? undefined : open(stored, key, reading)
  },
  revisionsOf: (key) => revisionsIn(state, key, reading),
  range: (query) => rangeOf(state, reading, query)
})

/**
 * Returns a reader that converts `RecordCorrupted` to `ValueCorrupted`. A query then fails in the same way
 * for a damaged key name as for a damaged value.
 */
export const forQueries = (state: StateReader): StateReader => ({
  get: (table, key, bytesMax) => orValueCorrupted(() => state.get(table, key, bytesMax)),
  range: (table, range) => orValueCorrupted(() => state.range(table, range))
})

function orValueCorrupted<A>(read: () => A): A {
  try {
    return read()
  } catch (error) {
    // Report the damage with the existing reason `tagMismatch`. A new reason is not an option: clients of
    // earlier releases could not decode it.
    const reason = "tagMismatch"
    throw error instanceof RecordCorrupted
      ? new ValueCorrupted({ groupId: error.groupId, revision: 0, reason })
      : error
  }
}

/** The key, revisions and lease of a value that is being written. */
export interface Place extends Value.Lifetime {
  readonly storeKey: Uint8Array
  readonly revision: Revision
  readonly createRevision: Revision
}

/**
 * The value store that is used while one request is applied. After the request, this store's `revision`
 * becomes the starting revision of the next request.
 */
export class SealedValueStore implements ValueStore {
  private readonly transaction: StateTransaction
  private readonly reading: Reading
  /** The number of values that this request has sealed. */
  sealCount = 0
  /** The first damage that this request met. It is kept here, because a state machine can catch the error. */
  damage: RecordCorrupted | ValueCorrupted | undefined = undefined
  /** The revision of this request. It is assigned when the request first changes something. */
  private ownRevision: Revision | undefined = undefined
  private readonly changes: NotedChanges | undefined

  /** Everything that the request modifies is added to `changes`, for the watchers. */
  constructor(transaction: StateTransaction, reading: Reading, changes?: NotedChanges) {
    this.transaction = transaction
    this.reading = reading
    this.changes = changes
  }

  get revision(): Revision {
    return this.ownRevision ?? this.reading.revision
  }

  get(key: Uint8Array): StoredValue | undefined {
    return this.latching(() => {
      const stored = this.transaction.get("kv", key)
      return stored === undefined ? undefined : open(stored, key, this.reading)
    })
  }

  revisionsOf(key: Uint8Array): KeyRevisions | undefined {
    return this.latching(() => revisionsIn(this.transaction, key, this.reading))
  }

  range(query: RangeQuery): RangePage {
    return this.latching(() => rangeOf(this.transaction, this.reading, query))
  }

  put(key: Uint8Array, value: Uint8Array, lease?: LeaseId): Revision {
    return this.write(key, value, lease, undefined)
  }

  putExpiring(key: Uint8Array, value: Uint8Array, expiresAt: number): void {
    this.write(key, value, undefined, expiresAt)
  }

  private write(
    key: Uint8Array,
    value: Uint8Array,
    lease: LeaseId | undefined,
    expiresAt: number | undefined
  ): Revision {
    invariant(key.length >= 1 && key.length <= Limits.keyBytesMax, "a key is within its limits")
    const before = this.latching(() => this.originOf(key))
    const revision = this.nextRevision()
    const createRevision = before?.createRevision ?? revision
    if (before?.lease !== lease) this.moveLease(key, before?.lease, lease)
    if (before?.expiresAt !== expiresAt) this.moveDeadline(key, before?.expiresAt, expiresAt)
    const bytes = this.encode({ storeKey: key, revision, createRevision, lease, expiresAt }, value)
    this.transaction.put("kv", key, bytes)
    this.changes?.put(key, bytes)
    return revision
  }

  remove(key: Uint8Array): boolean {
    const before = this.latching(() => this.headerToRemove(key))
    if (before !== undefined) this.drop(key, before)
    return before !== undefined
  }

  /** Removes the key if it still has this deadline. Returns whether it did. */
  expire(deadline: DeadlineIndex.Deadline): boolean {
    const before = this.latching(() => this.headerToRemove(deadline.key))
    const isDue = before?.expiresAt === deadline.expiresAt
    if (isDue) this.drop(deadline.key, before)
    // The removal of a key with a damaged header leaves its row in the index.
    else DeadlineIndex.remove(this.transaction, deadline)
    return isDue
  }

  private drop(key: Uint8Array, { expiresAt, lease }: Value.Lifetime): void {
    this.nextRevision()
    this.transaction.remove("kv", key)
    this.moveLease(key, lease, undefined)
    this.moveDeadline(key, expiresAt, undefined)
    this.changes?.remove(key)
  }

  leaseProblem(leaseId: LeaseId, keys: ReadonlyArray<Uint8Array>): "unknown" | "full" | undefined {
    return this.latching(() => {
      const lease = LeaseTable.find(this.transaction, this.reading.groupId, leaseId)
      if (lease === undefined) return "unknown"
      const isNew = (key: Uint8Array) => !LeaseTable.has(this.transaction, { leaseId, key })
      const room = Limits.leaseKeysMax - lease.keyCount
      return keys.length > room && keys.filter(isNew).length > room ? "full" : undefined
    })
  }

  private latching<A>(read: () => A): A {
    try {
      return read()
    } catch (error) {
      if (isDamage(error)) this.damage ??= error
      throw error
    }
  }

  /** A sole member removes a key with a damaged header too, although it cannot detach the key's lease. */
  private headerToRemove(key: Uint8Array): Value.Lifetime | undefined {
    try {
      const stored = this.transaction.get("kv", key, Value.headerBytesMax)
      return stored && headerOf(stored, this.reading.groupId)
    } catch (error) {
      if (!this.reading.isSole || !isDamage(error)) throw error
      const [row] = this.transaction.range("kv", {
        from: key,
        until: Span.behind(key),
        isTolerant: true
      })
      if (row === undefined || row.lost !== undefined || row.isOnDamagedPage) throw error
      return {}
    }
  }

  /** Returns the creation revision and lease of an existing key, or `undefined` for a new key. */
  private originOf(
    key: Uint8Array
  ): Pick<Value.Value, "createRevision" | "expiresAt" | "lease"> | undefined {
    const createRevision = this.transaction.createRevisionOf?.(key)
    if (createRevision === "absent") return undefined
    if (createRevision !== undefined) return { createRevision }
    const stored = this.transaction.get("kv", key, Value.headerBytesMax)
    return stored && headerOf(stored, this.reading.groupId)
  }

  private moveLease(key: Uint8Array, from: LeaseId | undefined, to: LeaseId | undefined): void {
    const { groupId } = this.reading
    this.latching(() => {
      if (from !== undefined) LeaseTable.detach(this.transaction, groupId, { key, leaseId: from })
      if (to !== undefined) LeaseTable.attach(this.transaction, groupId, { key, leaseId: to })
    })
  }

  private moveDeadline(key: Uint8Array, from: number | undefined, to: number | undefined): void {
    if (from !== undefined) DeadlineIndex.remove(this.transaction, { key, expiresAt: from })
    if (to !== undefined) DeadlineIndex.add(this.transaction, { key, expiresAt: to })
  }

  private nextRevision(): Revision {
    if (this.ownRevision === undefined) {
      invariant(this.reading.revision < Limits.revisionMax, "revisions are not used up")
      this.ownRevision = (this.reading.revision + 1) as Revision
    }
    return this.ownRevision
  }

  /** Encodes a value for storage. Seals the value if it is written after storage encryption began. */
  private encode(place: Place, value: Uint8Array): Buffer {
    const { createRevision, expiresAt, lease, revision } = place
    if (!SidecarState.isValueSealed(this.reading.sidecar, revision)) {
      return Value.encode({
        isSealed: false,
        revision,
        createRevision,
        lease,
        expiresAt,
        bytes: value
      })
    }
    this.sealCount += 1
    return seal(place, value, this.reading)
  }
}

/**
 * Seals a value under the active DEK. Writes the header and the ciphertext into one buffer, to avoid a copy.
 */
export function seal(
  { createRevision, expiresAt, lease, revision, storeKey }: Place,
  value: Uint8Array,
  { counters, groupId, keys, sidecar }: Reading
): Buffer {
  const key = RequiredKey.get(keys, sidecar.active.storage, groupId)
  const sealing = { key, groupId, revision, storeKey }
  const header = { isSealed: true, revision, createRevision, lease, expiresAt }
  const stored = Value.allocate(header, value.length + StorageEnvelope.overheadBytes)
  StorageEnvelope.sealInto(stored, Value.headerBytesOf(header), sealing, value)
  counters.seals.storage += 1
  return stored
}

/**
 * Re-encrypts a stored value with the active DEK. Returns `undefined` if the value already uses that DEK, or
 * is damaged. The damage is reported later, when the value is read.
 */
export function resealed({ key, value }: Row, reading: Reading): Buffer | undefined {
  try {
    const header = headerOf(value, reading.groupId)
    const isUnderActive = Envelope.keyIdOf(header.bytes) === reading.sidecar.active.storage
    if (header.isSealed && isUnderActive) return undefined
    const storedValue = openValue(header, key, reading)
    return seal({ ...header, storeKey: key }, storedValue.value, reading)
  } catch (error) {
    if (error instanceof ValueCorrupted) return undefined
    throw error
  }
}

/** A query from outside the log. A state machine cannot read in reverse. */
export interface PageQuery extends RangeQuery {
  readonly reverse?: boolean | undefined
}

/** A row that has been read but not decrypted yet. */
export interface StoredRow {
  readonly key: Uint8Array
  readonly header: Value.Value
}

/** A page of rows that were all read at one revision, and are not decrypted yet. */
export interface StoredPage extends Pick<Reading, "revision"> {
  readonly rows: ReadonlyArray<StoredRow>
  readonly isComplete: boolean
  /** The first key that did not fit. `storedPage` sets it on every incomplete page. */
  readonly nextKey?: Uint8Array
  /**
   * Decrypts a row. You can call this function at any time while the page's DEKs are available. Throws
   * `ValueCorrupted`.
   */
  readonly open: (row: StoredRow) => KeyedValue
}

/**
 * Reads the rows of a range up to its limits, without decrypting them. Throws `ValueCorrupted`.
 *
 * `bytesMax` is a limit on plaintext bytes. The underlying store measures rows by their size on disk, which
 * is larger, so a single read from that store may return too few rows. This function therefore keeps reading
 * until the page is full or the range ends. In total, it reads at most one row more than it returns.
 */
export function storedPage(state: StateReader, reading: Reading, query: PageQuery): StoredPage {
  const { bytesMax, from, limit, reverse, until } = query
  const open = ({ header, key }: StoredRow) => ({ key, ...openValue(header, key, reading) })
  const rows: Array<StoredRow> = []
  const page = { revision: reading.revision, rows, open }
  let rest = { from, until, reverse }
  let bytes = 0
  for (;;) {
    const rowsMax = limit - rows.length + 1
    const storedBytesMax = Math.max(1, bytesMax - bytes + 1)
    const batch = state.range("kv", { ...rest, limit: rowsMax, bytesMax: storedBytesMax })
    let storedBytes = 0
    for (const { key, value } of batch) {
      const header = headerOf(value, reading.groupId)
      storedBytes += key.length + value.length
      bytes += key.length + plainBytesOf(header)
      if (endsPage(query, rows.length, bytes)) return { ...page, isComplete: false, nextKey: key }
      rows.push({ key, header })
    }
    if (batch.length < rowsMax && storedBytes < storedBytesMax) return { ...page, isComplete: true }
    rest = restOf(rest, batch.at(-1)!.key)
  }
}

/** Whether a page of `count` rows ends before the next row. `bytes` includes that row. */
export const endsPage = ({ bytesMax, limit }: RangeQuery, count: number, bytes: number): boolean =>
  count === limit || (count > 0 && bytes > bytesMax)

function rangeOf(state: StateReader, reading: Reading, query: RangeQuery): RangePage {
  // Earlier releases ignore a stray `reverse`, and all members must compute the same result.
  const { bytesMax, limit } = query
  const [from, until] = [shortened(query.from), query.until && shortened(query.until)]
  const { isComplete, open, rows } = storedPage(state, reading, { bytesMax, from, limit, until })
  return { entries: rows.map(open), isComplete }
}

/** LMDB cannot search for a very long bound. The shorter bound selects the same keys. */
const shortened = (bound: Uint8Array): Uint8Array =>
  bound?.length > Limits.keyBytesMax ? bound.subarray(0, Limits.keyBytesMax + 1) : bound

/** Computes the plaintext size without decrypting, so a value too large for the page is never decrypted. */
export const plainBytesOf = ({ bytes, isSealed }: Value.Value): number =>
  isSealed ? Math.max(0, bytes.length - Envelope.overheadBytes) : bytes.length

const isDamage = (error: unknown): error is RecordCorrupted | ValueCorrupted =>
  error instanceof RecordCorrupted || error instanceof ValueCorrupted

/** Without checksums, only the tag of a sealed value can verify its revision, so the value is opened. */
function revisionsIn(
  state: StateReader,
  key: Uint8Array,
  reading: Reading
): KeyRevisions | undefined {
  const needsTag = !reading.hasChecksums && reading.sidecar.storageEnvelopeIndex !== 0
  const stored = state.get("kv", key, needsTag ? undefined : Value.headerBytesMax)
  if (stored === undefined) return undefined
  const header = headerOf(stored, reading.groupId)
  const { createRevision, revision } = needsTag ? openValue(header, key, reading) : header
  return { createRevision, revision }
}

/** Reads the lease or the deadline of a key, and its revision, without its value. Throws `ValueCorrupted`. */
export function lifetimeOf(
  state: StateReader,
  key: Uint8Array,
  groupId: GroupId
): Value.Lifetime & { readonly revision?: Revision } {
  const stored = state.get("kv", key, Value.headerBytesMax)
  return stored === undefined ? {} : headerOf(stored, groupId)
}

function headerOf(stored: Uint8Array, groupId: GroupId): Value.Value {
  const value = Value.decode(stored)
  if (Result.isSuccess(value)) return value.success
  throw new ValueCorrupted({ groupId, revision: 0, reason: "badHeader" })
}

/**
 * Decodes and decrypts a stored value, from the table `kv` or from the watch history. Throws
 * `ValueCorrupted`.
 */
export const open = (stored: Uint8Array, key: Uint8Array, reading: Reading): StoredValue =>
  openValue(headerOf(stored, reading.groupId), key, reading)

function openValue(header: Value.Value, key: Uint8Array, reading: Reading): StoredValue {
  const { counters, groupId, keys, sidecar } = reading
  const { bytes, createRevision, isSealed, revision } = header
  const corrupted = (reason: ValueCorrupted["reason"]) =>
    new ValueCorrupted({ groupId, revision, reason })
  if (!isSealed) {
    if (SidecarState.isValueSealed(sidecar, revision)) throw corrupted("notSealed")
    return { value: bytes, revision, createRevision }
  }
  const plaintext = StorageEnvelope.open({ keys, groupId, revision, storeKey: key }, bytes)
  if (Result.isFailure(plaintext)) {
    counters.openFailures.storage[plaintext.failure.reason] += 1
    throw corrupted(plaintext.failure.reason)
  }
  counters.opens.storage += 1
  return { value: plaintext.success, revision, createRevision }
}
