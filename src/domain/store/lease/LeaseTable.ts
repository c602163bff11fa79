/**
 * The replicated table of leases (SPEC §23). When a client stops renewing a lease, the lease ends and its
 * keys are deleted.
 *
 * This module reads no clock. The leader measures lifetimes ({@link LeaseTimes}). When a lease ends, only the
 * keys that are still attached to it are deleted. Writing a key again with another lease, or with no lease,
 * detaches the key from its old lease. Proof: `LeaseTable.test.ts`, which compares the results with a plain
 * map.
 */
import * as Result from "effect/Result"
import type { GroupId, LeaseId, Pin } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import * as Owner from "../../membership/grants/Owner.ts"
import { behind, type StateReader, type StateTransaction } from "../../storage/StateTransaction.ts"
import * as Span from "../kv/Span.ts"
import { TooManyLeases } from "./Errors.ts"
import type { GrantLease, RecordLeaseTimes } from "./LeaseCommand.ts"
import * as LeaseRecord from "./LeaseRecord.ts"

export interface KnownLease extends LeaseRecord.Lease {
  readonly leaseId: LeaseId
}

/** The outcome of granting a lease. */
export type GrantOutcome =
  | { readonly _tag: "Granted" }
  /** The lease already exists, so the request is a retry. */
  | { readonly _tag: "AlreadyGranted" }
  | { readonly _tag: "Refused"; readonly refusal: TooManyLeases }

/** Creates the lease, unless it exists or the cluster has too many leases. Throws `RecordCorrupted`. */
export function grant(
  transaction: StateTransaction,
  groupId: GroupId,
  { leaseId, ttlMillis }: Omit<GrantLease, "_tag">
): GrantOutcome {
  if (find(transaction, groupId, leaseId) !== undefined) return { _tag: "AlreadyGranted" }
  const count = countOf(transaction, groupId)
  const { leasesMax } = Limits
  if (count >= leasesMax) return { _tag: "Refused", refusal: new TooManyLeases({ leasesMax }) }
  put(transaction, groupId, { leaseId, ttlMillis, keyCount: 0 })
  putCount(transaction, groupId, count + 1)
  return { _tag: "Granted" }
}

/** Returns the leases that belong to this client. Throws `RecordCorrupted`. */
export function ownedBy(
  reader: StateReader,
  groupId: GroupId,
  pin: Pin
): ReadonlyArray<KnownLease> {
  return list(reader, groupId, Owner.idsOf(Owner.of(pin), Limits.leasesMax))
}

/**
 * Limits the TTL of a client's leases to `ttlMillis`, so that they end soon after the client is removed.
 * Throws `RecordCorrupted`.
 */
export function shorten(
  transaction: StateTransaction,
  groupId: GroupId,
  { pin, ttlMillis }: { readonly pin: Pin; readonly ttlMillis: number }
): void {
  for (const lease of ownedBy(transaction, groupId, pin)) {
    if (lease.ttlMillis > ttlMillis) put(transaction, groupId, { ...lease, ttlMillis })
  }
}

/** Records how much time these leases have left. Throws `RecordCorrupted`. */
export function recordTimes(
  transaction: StateTransaction,
  groupId: GroupId,
  { leases }: Omit<RecordLeaseTimes, "_tag">
): void {
  for (const { leaseId, remainingMillis } of leases) {
    const lease = find(transaction, groupId, leaseId)
    if (lease !== undefined) put(transaction, groupId, { ...lease, remainingMillis })
  }
}

/**
 * Removes the lease, and returns the keys that were attached to it. The caller must delete those keys.
 * Returns `undefined` if the lease does not exist.
 */
export function end(
  transaction: StateTransaction,
  groupId: GroupId,
  leaseId: LeaseId
): ReadonlyArray<Uint8Array> | undefined {
  if (find(transaction, groupId, leaseId) === undefined) return undefined
  const attachments = attachmentsOf(transaction, leaseId)
  for (const key of attachments) transaction.remove("leases", key)
  transaction.remove("leases", LeaseRecord.leaseKey(leaseId))
  putCount(transaction, groupId, countOf(transaction, groupId) - 1)
  return attachments.map((key) => LeaseRecord.keyIn({ key }))
}

/** Attaches the key to the lease, which must exist. */
export function attach(
  transaction: StateTransaction,
  groupId: GroupId,
  { key, leaseId }: Attachment
): void {
  const lease = find(transaction, groupId, leaseId)
  invariant(lease !== undefined, "a key is attached to an existing lease")
  transaction.put("leases", LeaseRecord.attachmentKey(leaseId, key), LeaseRecord.attached)
  put(transaction, groupId, { ...lease, keyCount: lease.keyCount + 1 })
}

export const has = (reader: StateReader, { key, leaseId }: Attachment): boolean =>
  reader.get("leases", LeaseRecord.attachmentKey(leaseId, key)) !== undefined

/**
 * Detaches a key from the lease, after the key was deleted or overwritten without this lease. Does nothing if
 * the lease has ended.
 */
export function detach(
  transaction: StateTransaction,
  groupId: GroupId,
  { key, leaseId }: Attachment
): void {
  const lease = find(transaction, groupId, leaseId)
  if (lease === undefined) return
  transaction.remove("leases", LeaseRecord.attachmentKey(leaseId, key))
  put(transaction, groupId, { ...lease, keyCount: Math.max(0, lease.keyCount - 1) })
}

export interface Attachment {
  readonly leaseId: LeaseId
  readonly key: Uint8Array
}

/** Returns the lease, or `undefined` if it does not exist. Throws `RecordCorrupted`. */
export function find(
  reader: StateReader,
  groupId: GroupId,
  leaseId: LeaseId
): KnownLease | undefined {
  const key = LeaseRecord.leaseKey(leaseId)
  const value = reader.get("leases", key)
  if (value === undefined) return undefined
  return { leaseId, ...Result.getOrThrow(LeaseRecord.decodeLease(groupId, { key, value })) }
}

/** Lists leases in id order, starting after `after`, and ending with `through`. Throws `RecordCorrupted`. */
export function list(
  reader: StateReader,
  groupId: GroupId,
  { after, limit, through }: Owner.IdPage<LeaseId>
): ReadonlyArray<KnownLease> {
  const from = after === undefined ? LeaseRecord.leasesFrom : behind(LeaseRecord.leaseKey(after))
  const until = through === undefined ? LeaseRecord.keysFrom : behind(LeaseRecord.leaseKey(through))
  return reader.range("leases", { from, until, limit }).map((row) => ({
    leaseId: LeaseRecord.leaseIdIn(row),
    ...Result.getOrThrow(LeaseRecord.decodeLease(groupId, row))
  }))
}

/** Finds the rows that attach users' keys to this lease, and returns the table key of each row. */
function attachmentsOf(reader: StateReader, leaseId: LeaseId): ReadonlyArray<Uint8Array> {
  const span: Span.Span = { _tag: "Prefix", prefix: LeaseRecord.attachmentKey(leaseId) }
  // The caller needs all keys at once, and `leaseKeysMax` bounds their number.
  return reader.range("leases", Span.boundsOf(span, undefined)).map(({ key }) => key)
}

/**
 * Writes the lease's record. A `remainingMillis` of 0, or of at least the TTL, means that the lease has its
 * full TTL left. The field is then omitted, so that equal leases are stored as equal bytes.
 */
const put = (
  transaction: StateTransaction,
  groupId: GroupId,
  { keyCount, leaseId, remainingMillis = 0, ttlMillis }: KnownLease
): void => {
  const key = LeaseRecord.leaseKey(leaseId)
  const isTimed = remainingMillis > 0 && remainingMillis < ttlMillis
  const lease = { keyCount, ttlMillis, remainingMillis: isTimed ? remainingMillis : undefined }
  transaction.put("leases", key, LeaseRecord.encodeLease(groupId, key, lease))
}

function countOf(reader: StateReader, groupId: GroupId): number {
  const record = reader.get("leases", LeaseRecord.countKey)
  return record === undefined ? 0 : Result.getOrThrow(LeaseRecord.decodeCount(groupId, record))
}

function putCount(transaction: StateTransaction, groupId: GroupId, count: number): void {
  invariant(count >= 0 && count <= Limits.leasesMax, "the lease count is within its limits")
  transaction.put("leases", LeaseRecord.countKey, LeaseRecord.encodeCount(groupId, count))
}
