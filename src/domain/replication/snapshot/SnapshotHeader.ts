/**
 * The header of a snapshot holds the applied index and the cutover index (SPEC §16). Log entries after the
 * cutover index are encrypted.
 *
 * A node that installs a snapshot must know the cutover index before it applies the next entry. Before the
 * cutover, nodes write version 1 of the header, which has no cutover field. After the cutover, they write
 * version 2. The two kinds of snapshot therefore cannot be confused. Proof: `SnapshotHeader.test.ts`.
 *
 * Layout (the numbers in parentheses are sizes in bytes, and `ceiling` is the applied index):
 * - Version 1, 16 bytes: `"SEALSNP1" ‖ ceiling(8)`.
 * - Version 2, 26 bytes: `"SEALSNP2" ‖ length(2) ‖ ceiling(8) ‖ cutover(8)`. `length` is the total size of
 *   the fields after it, normally 16 bytes. A newer release may add fields, which the decoder skips.
 */
import * as Result from "effect/Result"
import { asBuffer, ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LogIndex } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import { corrupted, type SnapshotCorrupted, SnapshotVersionUnknown } from "./Errors.ts"

export interface SnapshotHeader {
  /** The applied index of the snapshot; at least 1. */
  readonly ceiling: LogIndex
  /** The cutover index, at most `ceiling`. It is 0 before the cutover (header version 1). */
  readonly cutover: LogIndex
}

/** The header, and the offset at which the body begins. */
export interface Decoded {
  readonly header: SnapshotHeader
  readonly bodyFrom: number
}

/** The size of the longest header. The first `bytesMax` bytes of a stream always contain the whole header. */
export const bytesMax = 8 + 2 + 0xffff

const magic = "SEALSNP"
const versions = { one: 0x31, two: 0x32 } as const
const fieldBytes = 16

/** Encodes v1 (16 bytes) if `cutover` is 0, and v2 (26 bytes) otherwise. */
export function encode({ ceiling, cutover }: SnapshotHeader): Buffer {
  invariant(ceiling >= 1, "a snapshot stands for at least one entry")
  invariant(cutover <= ceiling, "a snapshot's cutover is not after its index")
  if (cutover === 0) {
    return ByteWriter.allocate(16).ascii(magic).u8(versions.one).u64(ceiling).done()
  }
  return ByteWriter.allocate(26)
    .ascii(magic)
    .u8(versions.two)
    .u16(fieldBytes)
    .u64(ceiling)
    .u64(cutover)
    .done()
}

/**
 * Decodes the header at the start of `bytes`. The snapshot's body may follow the header. Fails with
 * `SnapshotVersionUnknown`, or with the reason `notASnapshot`, `truncated`, `outOfRange` (an impossible
 * index) or `notCanonical` (a v2 header without a cutover).
 */
export function decode(
  bytes: Uint8Array
): Result.Result<Decoded, SnapshotCorrupted | SnapshotVersionUnknown> {
  const input = asBuffer(bytes)
  const begin = input.subarray(0, magic.length).toString("latin1")
  if (begin !== magic) return corrupted(magic.startsWith(begin) ? "truncated" : "notASnapshot")
  const version = input[magic.length]
  switch (version) {
    case undefined:
      return corrupted("truncated")
    case versions.one:
      return decodeFields(input.subarray(8, 16), { hasCutover: false, bodyFrom: 16 })
    case versions.two: {
      if (input.length < 10) return corrupted("truncated")
      const length = input.readUInt16BE(8)
      const bodyFrom = 10 + length
      if (length < fieldBytes || input.length < bodyFrom) return corrupted("truncated")
      return decodeFields(input.subarray(10, 26), { hasCutover: true, bodyFrom })
    }
    default:
      return Result.fail(new SnapshotVersionUnknown({ version }))
  }
}

function decodeFields(
  fields: Buffer,
  { bodyFrom, hasCutover }: { readonly hasCutover: boolean; readonly bodyFrom: number }
): Result.Result<Decoded, SnapshotCorrupted> {
  const reader = new ByteReader("snapshot header", fields)
  const ceiling = reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as LogIndex
  const cutover = (hasCutover ? reader.within("u64", 0, ceiling) : 0) as LogIndex
  const header = reader.end({ ceiling, cutover })
  if (Result.isFailure(header)) {
    return corrupted(header.failure.reason === "truncated" ? "truncated" : "outOfRange")
  }
  return hasCutover && cutover === 0
    ? corrupted("notCanonical")
    : Result.succeed({ header: header.success, bodyFrom })
}
