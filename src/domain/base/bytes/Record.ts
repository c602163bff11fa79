/**
 * A small record whose checksum also covers its label and group (SPEC §8). A node uses this format for
 * metadata such as its Raft vote, its encryption state and its applied index.
 *
 * Records need their own checksum, because LMDB has none. In a test that flipped 60 single bits, LMDB
 * returned a wrong value 38 times.
 *
 * The label and the group are inputs to the checksum, but are not stored. A record that is read under the
 * wrong label or in the wrong group therefore counts as corrupt. A CRC detects damage but not forgery,
 * because anyone who can write the file can recompute the CRC.
 *
 * Shape, with sizes in bytes: `body ‖ checksum(4)`. The checksum is the CRC-32 of
 * `label ‖ 0x00 ‖ groupId(2) ‖ body`. Any version number is part of the body. Proof: `Record.test.ts`.
 */
import { crc32 } from "node:zlib"
import * as Result from "effect/Result"
import type { GroupId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import { asBuffer, ByteReader } from "./ByteReader.ts"
import { RecordCorrupted } from "./Errors.ts"

/** The label of a record, such as `"hardState"`, and its Raft group. A label is ASCII without NUL. */
export interface Identity {
  readonly label: string
  readonly groupId: GroupId
}

/** The size of the checksum, which is all that a record adds to its body. */
export const checksumBytes = 4

/** Returns `body ‖ checksum` in a new buffer. */
export function encode(identity: Identity, body: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(body.length + checksumBytes)
  record.set(body)
  record.writeUInt32BE(checksumOf(identity, body), body.length)
  return record
}

/** Returns the body as a view of `record`. Fails with `truncated` or `checksumMismatch`. */
export function decode(
  identity: Identity,
  record: Uint8Array
): Result.Result<Buffer, RecordCorrupted> {
  if (record.length < checksumBytes) return corrupted(identity, "truncated")
  const bytes = asBuffer(record)
  const body = bytes.subarray(0, bytes.length - checksumBytes)
  return bytes.readUInt32BE(body.length) === checksumOf(identity, body)
    ? Result.succeed(body)
    : corrupted(identity, "checksumMismatch")
}

/** Verifies a record and reads its body. Fails with `malformed` if `read` refuses it or leaves bytes over. */
export function decodeAs<A>(
  identity: Identity,
  record: Uint8Array,
  read: (reader: ByteReader) => A
): Result.Result<A, RecordCorrupted> {
  const body = decode(identity, record)
  if (Result.isFailure(body)) return Result.fail(body.failure)
  const reader = new ByteReader(identity.label, body.success)
  const value = reader.end(read(reader))
  return Result.isFailure(value) ? corrupted(identity, "malformed") : Result.succeed(value.success)
}

/** Builds the failure for a record that is missing or damaged. */
export const corrupted = (
  { label, groupId }: Identity,
  reason: RecordCorrupted["reason"]
): Result.Result<never, RecordCorrupted> =>
  Result.fail(new RecordCorrupted({ record: label, groupId, reason }))

/** Returns a record's checksum. The checksum detects accidental changes, but not tampering. */
export const checksumIn = (record: Uint8Array): number =>
  asBuffer(record).readUInt32BE(record.length - checksumBytes)

function checksumOf({ label, groupId }: Identity, body: Uint8Array): number {
  invariant(!label.includes("\0"), "a record's label contains no NUL")
  const identity = Buffer.allocUnsafe(label.length + 3)
  identity.write(label, 0, label.length, "latin1")
  identity.writeUInt8(0, label.length)
  identity.writeUInt16BE(groupId, label.length + 1)
  return crc32(body, crc32(identity))
}
