/**
 * The header that precedes every value in the state store (SPEC §8).
 *
 * A flag in the header says whether the value is sealed (encrypted). The value's bytes are never used to
 * decide this, because a plaintext value could happen to look like encrypted data. Proof: `Value.test.ts`.
 *
 * Shape: `flags(1) ‖ revision(8) ‖ createRevision(8)`, then `leaseId(16)` if the key has a lease, then
 * `bytes`. Numbers in parentheses are sizes in bytes. The flag 0x01 means that the value is sealed, and 0x04
 * means that the key has a lease. With the flag 0x08 (level 12), `expiresAt(8)` stands in the place of the
 * lease. Any other flag is refused as `unknownFlag`.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LeaseId, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"

/** A decoded stored value. */
export interface Value {
  readonly isSealed: boolean
  /** The revision of the last request that wrote the key. */
  readonly revision: Revision
  /** The revision of the request that created the key; at most `revision`. */
  readonly createRevision: Revision
  /** The key is deleted when this lease ends. */
  readonly lease?: LeaseId | undefined
  /** The deadline in Unix milliseconds. A key never has both a lease and a deadline. */
  readonly expiresAt?: number | undefined
  /** The plaintext value, or its encrypted form (the storage envelope) if `isSealed` is true. */
  readonly bytes: Uint8Array
}

/** The size of a header without a lease. */
export const headerBytes = 17
const leaseBytes = 16
/** The size of a header with a lease. Reading this many bytes is enough to decode any header. */
export const headerBytesMax: number = headerBytes + leaseBytes

const expiringHeaderBytes = headerBytes + 8

/** What ends the life of a key, if anything does. */
export type Lifetime = Pick<Value, "expiresAt" | "lease">

export function headerBytesOf({ expiresAt, lease }: Lifetime): number {
  if (expiresAt !== undefined) return expiringHeaderBytes
  return lease === undefined ? headerBytes : headerBytesMax
}

const flags = { sealed: 1, leased: 4, expiring: 8 } as const

/** Returns the size of the header that starts with these flags. A row's head checksum covers that much. */
export function headerBytesFor(flagBits: number): number {
  if (flagBits <= flags.sealed) return headerBytes
  return (flagBits & ~flags.sealed) === flags.expiring ? expiringHeaderBytes : headerBytesMax
}

export const encode = (value: Value): Buffer =>
  writeHeader(ByteWriter.allocate(headerBytesOf(value) + value.bytes.length), value)
    .bytes(value.bytes)
    .done()

/**
 * Returns a buffer with the header, followed by `bytesCount` uninitialised bytes that the caller must fill.
 * The caller can encrypt directly into that space, which saves a second allocation.
 */
export function allocate(header: Omit<Value, "bytes">, bytesCount: number): Buffer {
  const size = headerBytesOf(header)
  const stored = Buffer.allocUnsafe(size + bytesCount)
  writeHeader(ByteWriter.within(stored, 0, size), header).done()
  return stored
}

/** Decodes a stored value. The returned `bytes` share memory with `stored`. */
export function decode(stored: Uint8Array): Decoded<Value> {
  const reader = new ByteReader("stored value", stored)
  const kind = reader.peekU8() & ~flags.sealed
  if (kind !== 0 && kind !== flags.leased && kind !== flags.expiring) reader.refuse("unknownFlag")
  const flagBits = reader.u8()
  const revision = reader.within("u64", 1, Limits.revisionMax) as Revision
  const createRevision = reader.within("u64", 1, revision) as Revision
  const isSealed = (flagBits & flags.sealed) !== 0
  if (kind === flags.expiring) {
    const expiresAt = reader.within("u64", 0, Limits.deadlineMax)
    return reader.end({ isSealed, revision, createRevision, expiresAt, bytes: reader.rest() })
  }
  if (kind === 0) {
    return reader.end({ isSealed, revision, createRevision, bytes: reader.rest() })
  }
  const lease = reader.hex128() as LeaseId
  return reader.end({ isSealed, revision, createRevision, lease, bytes: reader.rest() })
}

/** Reads only the flag that says whether a stored value is sealed. */
export const isSealedIn = (stored: Uint8Array): boolean => ((stored[0] ?? 0) & flags.sealed) !== 0

/** Returns the header that the value has once it is sealed. */
export function asSealed(header: Uint8Array): Uint8Array {
  const copy = new Uint8Array(header)
  copy[0]! |= flags.sealed
  return copy
}

/**
 * Reads `createRevision` directly from the header, which is faster than {@link decode}. Returns 0 if the
 * value has a lease or a deadline, or if the header is invalid.
 */
export function createRevisionIn(stored: Uint8Array): number {
  if (stored.length < headerBytes || stored[0]! > flags.sealed) return 0
  const revision = u64At(stored, 1)
  const createRevision = u64At(stored, 9)
  return revision <= Limits.revisionMax && createRevision <= revision ? createRevision : 0
}

function u64At(bytes: Uint8Array, from: number): number {
  let value = 0
  for (let at = from; at < from + 8; at++) value = value * 256 + bytes[at]!
  return value
}

function writeHeader(
  writer: ByteWriter,
  { createRevision, expiresAt, isSealed, lease, revision }: Omit<Value, "bytes">
): ByteWriter {
  const kind = expiresAt !== undefined ? flags.expiring : lease === undefined ? 0 : flags.leased
  writer
    .u8((isSealed ? flags.sealed : 0) | kind)
    .u64(revision)
    .u64(createRevision)
  if (expiresAt !== undefined) return writer.u64(expiresAt)
  return lease === undefined ? writer : writer.hex128(lease)
}
