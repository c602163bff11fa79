/**
 * The records of the table `leases` (SPEC §8, §23): how many leases there are, each lease, and its keys.
 *
 * Proof: `LeaseTable.test.ts`.
 *
 * Shapes, without the checksum at the end (numbers in parentheses are sizes in bytes):
 * - key `0x00`: `version 0x01 ‖ count(4)`
 * - key `0x01 ‖ leaseId(16)`: `version 0x01 ‖ ttlMillis(8) ‖ keyCount(4)`. At level 11 or higher, a lease
 *   with a recorded time is `version 0x02 ‖ ttlMillis(8) ‖ keyCount(4) ‖ remainingMillis(8)`
 * - key `0x02 ‖ leaseId(16) ‖ key`: `0x01`, without a checksum
 *
 * The rows from `0x03` on belong to `expiry/DeadlineIndex`.
 */
import * as Result from "effect/Result"
import { asBuffer } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, LeaseId } from "../../Ids.ts"
import type { Row } from "../../storage/StateTransaction.ts"

export interface Lease {
  /** How long the lease lives after each renewal. */
  readonly ttlMillis: number
  readonly keyCount: number
  /**
   * The lease's remaining time, as a leader last recorded it. A new leader counts down from this time, or
   * from the full TTL if the field is absent.
   */
  readonly remainingMillis?: number | undefined
}

type Decoded<A> = Result.Result<A, RecordCorrupted>

const version = 0x01
const timedVersion = 0x02
const prefixes = { count: 0x00, lease: 0x01, key: 0x02 } as const
const idBytes = 16

export const countKey: Uint8Array = Buffer.from([prefixes.count])
/**
 * The table keys at which scans of the `leases` table start. From `leasesFrom` on, there is one record for
 * each lease. From `keysFrom` on, there is one record for each attachment of a user's key to a lease.
 */
export const leasesFrom: Uint8Array = Buffer.from([prefixes.lease])
export const keysFrom: Uint8Array = Buffer.from([prefixes.key])

export const leaseKey = (leaseId: LeaseId): Buffer =>
  ByteWriter.allocate(1 + idBytes)
    .u8(prefixes.lease)
    .hex128(leaseId)
    .done()

/**
 * Returns the table key whose presence means that the user's `key` is attached to the lease. If you omit
 * `key`, the result is a prefix for scanning all keys of the lease.
 */
export const attachmentKey = (leaseId: LeaseId, key: Uint8Array = new Uint8Array(0)): Buffer =>
  ByteWriter.allocate(1 + idBytes + key.length)
    .u8(prefixes.key)
    .hex128(leaseId)
    .bytes(key)
    .done()

export const attached: Uint8Array = Buffer.of(0x01)

/** Extracts the user's key from a table key built by {@link attachmentKey}. The bytes are not copied. */
export const keyIn = ({ key }: Pick<Row, "key">): Uint8Array => key.subarray(1 + idBytes)

export const leaseIdIn = ({ key }: Pick<Row, "key">): LeaseId =>
  asBuffer(key).toString("hex", 1, 1 + idBytes) as LeaseId

export const encodeCount = (groupId: GroupId, count: number): Buffer =>
  Record.encode(identityOf(groupId, countKey), ByteWriter.allocate(5).u8(version).u32(count).done())

export const decodeCount = (groupId: GroupId, record: Uint8Array): Decoded<number> =>
  Record.decodeAs(identityOf(groupId, countKey), record, (reader) => {
    reader.version(version)
    return reader.u32()
  })

export const encodeLease = (
  groupId: GroupId,
  key: Uint8Array,
  { keyCount, remainingMillis, ttlMillis }: Lease
): Buffer => {
  const isTimed = remainingMillis !== undefined
  const writer = ByteWriter.allocate(isTimed ? 21 : 13).u8(isTimed ? timedVersion : version)
  writer.u64(ttlMillis).u32(keyCount)
  if (isTimed) writer.u64(remainingMillis)
  return Record.encode(identityOf(groupId, key), writer.done())
}

export const decodeLease = (groupId: GroupId, { key, value }: Row): Decoded<Lease> =>
  Record.decodeAs(identityOf(groupId, key), value, (reader) => {
    const isTimed = reader.versionUpTo(timedVersion) === timedVersion
    const lease = { ttlMillis: reader.u64(), keyCount: reader.u32() }
    return isTimed ? { ...lease, remainingMillis: reader.u64() } : lease
  })

/** Verifies the checksum of a record. A row that names a user's key has no checksum, and passes. */
export const isSound = (groupId: GroupId, { key, value }: Row): boolean =>
  value.length === attached.length ||
  Result.isSuccess(Record.decode(identityOf(groupId, key), value))

const identityOf = (groupId: GroupId, key: Uint8Array): Record.Identity => ({
  label: `leases/${asBuffer(key).toString("hex")}`,
  groupId
})
