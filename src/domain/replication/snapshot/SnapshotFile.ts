/**
 * The format of a snapshot file, which is stored outside the cluster (SPEC §16). The file holds the snapshot
 * stream, encrypted with a new key that is generated for this one file.
 *
 * The file is encrypted because the stream contains the names of stored keys in plaintext.
 *
 * The stream is split into pieces called frames. Frames are numbered and the last frame is marked, so no
 * frame can be dropped, moved or taken from another file. A file counts as complete only if it has its last
 * frame. Each frame is authenticated before it is used.
 * Proof: `SnapshotFile.test.ts`.
 *
 * Layout (the numbers in parentheses are sizes in bytes):
 * - File: `"SEALFIL" ‖ version(1) ‖ length(4) ‖ head`, then the frames. The version is the level of the
 *   cluster, or 0x01 if that level is below 10.
 * - Head: `clusterId(16) ‖ savedAtMillis(8) ‖ index(8) ‖ revision(8) ‖ slotCount(1)`, then the slots, then
 *   any fields that a later release adds. A file without slots is plaintext.
 * - Slot: `kind(1) ‖ length(2) ‖ data`.
 * - Frame: `length(4) ‖ isLast(1) ‖ content`.
 *
 * The data of a slot depends on its kind. Earlier releases skip kinds 2 and 3.
 * - Kind 1: `keyId(4)`, then the file's key, which is wrapped for the KEKs in the same way as a data key.
 * - Kind 2: the proofs, 32 bytes each (see `SnapshotProof`).
 * - Kind 3: the signature (see `SnapshotProof`).
 *
 * In an encrypted file, the content of each frame is an {@link Envelope}. Its AAD is
 * `"F" ‖ … ‖ digest(32) ‖ frameNumber(8) ‖ isLast(1)`. The "…" stands for the fields that `Envelope.beginAad`
 * writes after the label, and `digest` is the SHA-256 of everything before the first frame.
 */

import { createHash } from "node:crypto"
import * as Result from "effect/Result"
import { ByteQueue } from "../../base/bytes/ByteQueue.ts"
import { ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { DataKey } from "../../encryption/DataKey.ts"
import * as Envelope from "../../encryption/Envelope.ts"
import type { ClusterId, GroupId, KeyId, LogIndex, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Level from "../../membership/level/Level.ts"
import { corrupted, SnapshotCorrupted, SnapshotVersionUnknown } from "./Errors.ts"
import * as SnapshotProof from "./SnapshotProof.ts"
import { cutChunk } from "./SnapshotStream.ts"

/** The key that encrypts the file. It is wrapped (encrypted) in the same way as the cluster's data keys. */
export interface Slot {
  /** The key id that was used when the file's key was wrapped. */
  readonly keyId: KeyId
  /** The file's key, which only a KEK of the cluster can unwrap. */
  readonly wrapped: Uint8Array
}

/** The metadata of a snapshot file, which can be read without a key. */
export interface Head {
  /** The cluster's level when the file was saved. Every level below 10 is stored as 1. */
  readonly level: number
  /** The cluster that saved the snapshot. */
  readonly clusterId: ClusterId
  /** When the file was saved, in milliseconds since 1970. */
  readonly savedAtMillis: number
  /** The last log entry whose effects the snapshot contains. */
  readonly index: LogIndex
  /** The store's revision in the snapshot. */
  readonly revision: Revision
  /** The wrapped key of the file, or `undefined` if the file is plaintext. */
  readonly slot: Slot | undefined
  /** The proofs and the signature that show which cluster saved the file. */
  readonly origin: SnapshotProof.Origin
}

/** The first bytes of every file. */
export const magic = "SEALFIL"
const firstVersion = 0x01
const beginBytes = 12
const kekKind = 0x01
const proofKind = 0x02
const signatureKind = 0x03
/** The size limit of the file's head. It leaves room for slots that a later release might add. */
const headBytesMax = 64 * Limits.kibibyte
const frameHeadBytes = 5
/** The size limit of a frame's content. Releases up to 1.11.0 could write a little over 8 MiB. */
const contentBytesMax = 9 * Limits.mebibyte
const groupId = 0 as GroupId

const aadOf = (key: DataKey, digest: Uint8Array, number: number, isLast: boolean): Buffer =>
  Envelope.beginAad("F", { key, groupId }, digest.length + 9)
    .bytes(digest)
    .u64(number)
    .u8(isLast ? 1 : 0)
    .done()

const digestOf = (begin: Uint8Array) => createHash("sha256").update(begin).digest()

interface SlotBytes {
  readonly kind: number
  readonly content: Uint8Array
}

const slotsOf = ({ origin: { proofs, signature }, slot }: Head): ReadonlyArray<SlotBytes> => {
  const slots: Array<SlotBytes> = []
  if (slot !== undefined) {
    const { keyId, wrapped } = slot
    const content = ByteWriter.allocate(4 + wrapped.length)
      .u32(keyId)
      .bytes(wrapped)
      .done()
    slots.push({ kind: kekKind, content })
  }
  if (proofs.length > 0) slots.push({ kind: proofKind, content: Buffer.concat(proofs) })
  if (signature !== undefined) slots.push({ kind: signatureKind, content: signature })
  return slots
}

/**
 * Returns the file's format version. From `Level.sealedNodeKeys` on, the version is the cluster's level. A
 * Sealog release that is too old for that level therefore reports an unknown version instead of a damaged
 * file.
 */
const versionOf = (level: number): number => (level < Level.sealedNodeKeys ? firstVersion : level)

const isKnown = (version: number): boolean =>
  version === firstVersion || (version >= Level.sealedNodeKeys && version <= Level.newest)

/** The first bytes of a compressed file, by its program. */
const compressors = { gzip: "\x1f\x8b", zstd: "\x28\xb5\x2f\xfd", xz: "\xfd7zXZ", bzip2: "BZh" }

function notASnapshot(begin: string): SnapshotCorrupted {
  const compressor = Object.entries(compressors).find(([, mark]) => begin.startsWith(mark))?.[0]
  return new SnapshotCorrupted({ reason: "notASnapshot", ...(compressor && { compressor }) })
}

function encodeHead(head: Head): Buffer {
  const slots = slotsOf(head)
  const length = slots.reduce((sum, { content }) => sum + 3 + content.length, 41)
  const writer = ByteWriter.allocate(beginBytes + length)
    .ascii(magic)
    .u8(versionOf(head.level))
    .u32(length)
    .hex128(head.clusterId)
    .u64(head.savedAtMillis)
    .u64(head.index)
    .u64(head.revision)
    .u8(slots.length)
  for (const { content, kind } of slots) writer.u8(kind).u16(content.length).bytes(content)
  return writer.done()
}

/** Returns the bytes to authenticate: the head, encoded without its proofs and its signature. */
export const provable = (head: Head): Buffer =>
  encodeHead({ ...head, origin: SnapshotProof.unknown })

/** Writes one snapshot file. Mutable. */
export class SnapshotFileWriter {
  /** The bytes before the first frame. */
  readonly begin: Buffer
  private readonly digest: Buffer
  private readonly key: DataKey | undefined
  private frameNumber = 0

  /** `key` encrypts the file. It must be the key that is wrapped in `head.slot`. */
  constructor(head: Head, key: DataKey | undefined) {
    this.begin = encodeHead(head)
    this.digest = digestOf(this.begin)
    this.key = key
  }

  /** Very large content takes several frames. */
  frame(content: Uint8Array, isLast: boolean): Buffer {
    const frames = cutChunk(content).map((piece, at, { length }) =>
      this.oneFrame(piece, isLast && at === length - 1)
    )
    return frames.length === 1 ? frames[0]! : Buffer.concat(frames)
  }

  private oneFrame(content: Uint8Array, isLast: boolean): Buffer {
    const { key } = this
    const length = content.length + (key === undefined ? 0 : Envelope.overheadBytes)
    const frame = Buffer.allocUnsafe(frameHeadBytes + length)
    frame.writeUInt32BE(length)
    frame[4] = isLast ? 1 : 0
    const number = this.frameNumber++
    if (key === undefined) frame.set(content, frameHeadBytes)
    else {
      const aad = aadOf(key, this.digest, number, isLast)
      Envelope.sealInto(frame, frameHeadBytes, { key, aad }, content)
    }
    return frame
  }
}

type Refusal = SnapshotCorrupted | SnapshotVersionUnknown

/**
 * Reads one snapshot file, which may arrive in pieces of any size. Mutable. Do not use it after a failure.
 */
export class SnapshotFileReader {
  private readonly waiting = new ByteQueue()
  private digest: Buffer | undefined = undefined
  private frameNumber = 0
  private hasEnded = false
  private pushedBytes = 0

  /** True if the last frame has been read and no bytes follow it. */
  get isComplete(): boolean {
    return this.hasEnded && this.waiting.length === 0
  }

  push(bytes: Uint8Array): void {
    this.pushedBytes += bytes.length
    this.waiting.push(bytes)
  }

  /** Returns the file's head, or `undefined` until all of it has arrived. Call this before `next`. */
  head(): Result.Result<Head | undefined, Refusal> {
    const { waiting } = this
    const prefix = waiting.peek(Math.min(waiting.length, beginBytes))
    const begin = prefix.subarray(0, magic.length).toString("latin1")
    if (!magic.startsWith(begin)) return Result.fail(notASnapshot(begin))
    if (prefix.length < beginBytes) return Result.succeed(undefined)
    const version = prefix[magic.length]!
    if (!isKnown(version)) return Result.fail(new SnapshotVersionUnknown({ version: version }))
    const length = prefix.readUInt32BE(8)
    if (length > headBytesMax) return corrupted("outOfRange")
    if (waiting.length < beginBytes + length) return Result.succeed(undefined)
    const headBytes = waiting.take(beginBytes + length)
    this.digest = digestOf(headBytes)
    return decodeHead(version, headBytes.subarray(beginBytes))
  }

  /**
   * Returns the content of the next frame. Decrypted content is in a new buffer. Returns `undefined` if the
   * next frame has not fully arrived, or if there are no more frames. `key` is the file's encryption key,
   * unwrapped from `head.slot`.
   */
  next(key: DataKey | undefined): Result.Result<Buffer | undefined, SnapshotCorrupted> {
    const { digest, waiting } = this
    if (digest === undefined || waiting.length === 0) return Result.succeed(undefined)
    if (this.hasEnded) {
      const snapshotBytes = this.pushedBytes - waiting.length
      return Result.fail(new SnapshotCorrupted({ reason: "afterEnd", snapshotBytes }))
    }
    if (waiting.length < frameHeadBytes) return Result.succeed(undefined)
    const head = waiting.peek(frameHeadBytes)
    const [length, last] = [head.readUInt32BE(0), head[4]!]
    if (length > contentBytesMax || last > 1) return corrupted("outOfRange")
    if (waiting.length < frameHeadBytes + length) return Result.succeed(undefined)
    const content = waiting.take(frameHeadBytes + length).subarray(frameHeadBytes)
    const isLast = last === 1
    const number = this.frameNumber++
    const opened =
      key === undefined
        ? Result.succeed(content)
        : openFrame(key, aadOf(key, digest, number, isLast), content)
    if (Result.isSuccess(opened)) this.hasEnded = isLast
    return opened
  }
}

const openFrame = (
  key: DataKey,
  aad: Buffer,
  content: Buffer
): Result.Result<Buffer, SnapshotCorrupted> =>
  Result.mapError(
    Envelope.open(
      { purpose: key.purpose, keys: (id) => (id === key.id ? key : undefined), aadOf: () => aad },
      content
    ),
    () => new SnapshotCorrupted({ reason: "altered" })
  )

function decodeHead(level: number, bytes: Buffer): Result.Result<Head, SnapshotCorrupted> {
  const reader = new ByteReader("head of a snapshot file", bytes)
  const clusterId = reader.hex128() as ClusterId
  const savedAtMillis = reader.within("u64", 0, Number.MAX_SAFE_INTEGER)
  const index = reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as LogIndex
  const revision = reader.within("u64", 0, Limits.revisionMax) as Revision
  let slot: Slot | undefined
  let origin = SnapshotProof.unknown
  const slotCount = reader.u8()
  for (let at = 0; at < slotCount && !reader.isRefused; at++) {
    const kind = reader.u8()
    const content = reader.block("u16", 0, 0xffff)
    if (kind === proofKind) origin = { ...origin, proofs: SnapshotProof.split(content) }
    if (kind === signatureKind) origin = { ...origin, signature: Uint8Array.from(content) }
    const isWrapped = content.length > 4 && content.length <= 4 + Limits.wrappedDekBytesMax
    if (kind !== kekKind || slot !== undefined || !isWrapped) continue
    slot = { keyId: content.readUInt32BE(0) as KeyId, wrapped: Buffer.from(content.subarray(4)) }
  }
  if (reader.isRefused) return corrupted("malformed")
  // A file with slots is encrypted. If no slot holds the file's key in a form that this release can read,
  // fail instead of reading the file as plaintext.
  if (slotCount > 0 && slot === undefined) return corrupted("slotUnknown")
  return Result.succeed({ level, clusterId, savedAtMillis, index, revision, slot, origin })
}
