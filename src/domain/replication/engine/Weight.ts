/**
 * Estimates the work of applying a request, in operations (SPEC §9). One operation is a put of a small value.
 *
 * An estimate only sizes an entry or a reservation. So it may be out of date, and never throws.
 * Proof: `test/layers/store/CoordinatorBursts.test.ts`.
 */
import * as Result from "effect/Result"
import type { GroupId, LeaseId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import type { Txn } from "../../store/kv/Txn.ts"
import * as LeaseTable from "../../store/lease/LeaseTable.ts"

/** Weighs a request when its turn has come, because the requests before it can change its weight. */
export type Weigh = () => number

/** Decrypting this many bytes, and keeping them for a retry, takes about as long as one operation. */
const operationBytes = 8 * Limits.kibibyte
/** A longer value counts as the largest, because reading it whole would cost half as much as applying. */
const measuredBytesMax = 128 * Limits.kibibyte

/** Ending a session also deletes its results. The most sessions of one entry fill a sync group. */
export const ofSessions = (count: number): number =>
  (count * Limits.syncOperationsMax) / Limits.entrySessionsMax

/** Estimates the size of a key's value. */
export function storedBytesOf(reader: StateReader, key: Uint8Array): number {
  const length = attempt(() => reader.get("kv", key, measuredBytesMax))?.length ?? 0
  return length < measuredBytesMax ? length : Limits.valueBytesMax
}

/** Counts the compares, the longer branch, and the size of the values that the transaction can read. */
export function ofTxn(reader: StateReader, { compares, onFailure, onSuccess }: Txn): number {
  let bytes = 0
  for (const part of [...compares, ...onSuccess, ...onFailure]) {
    const isRead = part._tag === "Get" || part._tag === "Value"
    if (!isRead || bytes > Limits.answerBytesMax) continue
    bytes += storedBytesOf(reader, part.key)
  }
  const count = compares.length + Math.max(1, onSuccess.length, onFailure.length)
  return count + Math.floor(bytes / operationBytes)
}

/** Ending a lease deletes its record and each of its keys. */
export const ofLease = (lease: LeaseTable.KnownLease | undefined): number =>
  1 + (lease?.keyCount ?? 0)

export const ofLeases = (
  reader: StateReader,
  groupId: GroupId,
  leaseIds: ReadonlyArray<LeaseId>
): number =>
  leaseIds.reduce(
    (sum, id) => sum + ofLease(attempt(() => LeaseTable.find(reader, groupId, id))),
    0
  )

/** A read that fails here fails again when the request is applied, where the failure is handled. */
const attempt = <A>(read: () => A): A | undefined => Result.getOrUndefined(Result.try(read))
