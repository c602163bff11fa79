/**
 * A snapshot as a file that is kept apart from the cluster (SPEC §16): the stream of a snapshot, encrypted
 * under a key of the file's own.
 *
 * The state holds the names of keys in plaintext, and a copy that leaves the machines must not. Frames are
 * numbered and the last one is marked, so that no part can be left out, moved or taken from another file.
 * What must never happen here: a file accepted as whole that lacks its end; bytes used before their tag has
 * verified. Proof: `SnapshotFile.test.ts`.
 *
 * Shapes: `"SEALFIL" ‖ version(1) ‖ length(4) ‖ head`, then frames `length(4) ‖ isLast(1) ‖ content`. The
 * version is 0x01, and from level 10 on the level of the cluster.
 * Head: `clusterId(16) ‖ savedAtMillis(8) ‖ index(8) ‖ revision(8) ‖ slotCount(1)`, then `kind(1) ‖
 * length(2) ‖ slot` each, and what a later release puts behind them. Slot of kind 1, the KEKs: `keyId(4)` ‖
 * the key of the file as a wrapped DEK. Slots of kind 2 and 3: the proofs, 32 bytes each, and the signature
 * (`SnapshotProof`); earlier releases skip both. Encrypted content is an {@link Envelope}; AAD = `"F" ‖ …` ‖
 * SHA-256 of all before the first frame ‖ `number(8) ‖ isLast(1)`. Without a slot of kind 1 the content is
 * plaintext.
 */
import { createHash } from "node:crypto"
import * as Result from "effect/Result"
import { ByteQueue } from "../bytes/ByteQueue.ts"
import { ByteReader } from "../bytes/ByteReader.ts"
import { ByteWriter } from "../bytes/ByteWriter.ts"
import type { DataKey } from "../encryption/DataKey.ts"
import * as Envelope from "../encryption/Envelope.ts"
import type { ClusterId, GroupId, KeyId, LogIndex, Revision } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import * as Level from "../level/Level.ts"
import { SnapshotCorrupted, SnapshotVersionUnknown } from "./Errors.ts"
import * as SnapshotProof from "./SnapshotProof.ts"

/** The way to the key of a file: it is wrapped as the DEKs of its cluster were. */
export interface Slot {
  readonly keyId: KeyId
  readonly wrapped: Uint8Array
}

/** What the file says of itself, readable without a key. */
export interface Head {
  /** Of the cluster then; the first one for every level that has no version of its own. */
  readonly level: number
  /** Of the cluster that it is a snapshot of. */
  readonly clusterId: ClusterId
  readonly savedAtMillis: number
  readonly index: LogIndex
  readonly revision: Revision
  /** `undefined`: the file is plaintext. */
  readonly slot: Slot | undefined
  readonly origin: SnapshotProof.Origin
}

/** The first bytes of every file. */
export const magic = "SEALFIL"
const firstVersion = 0x01
const beginBytes = 12
const kekKind = 0x01
const proofKind = 0x02
const signatureKind = 0x03
/** Of a head; a later release may have more ways to the key. */
const headBytesMax = 64 * Limits.kibibyte
const frameHeadBytes = 5
/** A chunk of a snapshot with the largest row, and what sealing adds. */
const contentBytesMax = 8 * Limits.mebibyte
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

/** A release that does not read the level then says so, and not that the file is damaged. */
const versionOf = (level: number): number => (level < Level.sealedKeys ? firstVersion : level)

const isKnown = (version: number): boolean =>
  version === firstVersion || (version >= Level.sealedKeys && version <= Level.open)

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

/** What is proven and signed: the beginning of the same file without proofs and signature. */
export const provable = (head: Head): Buffer =>
  encodeHead({ ...head, origin: SnapshotProof.unknown })

/** Mutable: writes one file. */
export class SnapshotFileWriter {
  /** What the file begins with. */
  readonly begin: Buffer
  private readonly digest: Buffer
  private readonly key: DataKey | undefined
  private frameNumber = 0

  /** The key is the one that the slot of the head has wrapped. */
  constructor(head: Head, key: DataKey | undefined) {
    this.begin = encodeHead(head)
    this.digest = digestOf(this.begin)
    this.key = key
  }

  frame(content: Uint8Array, isLast: boolean): Buffer {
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

/** Mutable: reads one file, in pieces of any size, and is not used after it has failed. */
export class SnapshotFileReader {
  private readonly waiting = new ByteQueue()
  private digest: Buffer | undefined = undefined
  private frameNumber = 0
  private hasEnded = false

  /** Has the end come, and nothing behind it? */
  get isComplete(): boolean {
    return this.hasEnded && this.waiting.length === 0
  }

  push(bytes: Uint8Array): void {
    this.waiting.push(bytes)
  }

  /** To be asked first; `undefined` until it is there. */
  head(): Result.Result<Head | undefined, Refusal> {
    const { waiting } = this
    const known = waiting.peek(Math.min(waiting.length, beginBytes))
    const begin = known.subarray(0, magic.length).toString("latin1")
    if (!magic.startsWith(begin)) return corrupted("notASnapshot")
    if (known.length < beginBytes) return Result.succeed(undefined)
    const found = known[magic.length]!
    if (!isKnown(found)) return Result.fail(new SnapshotVersionUnknown({ version: found }))
    const length = known.readUInt32BE(8)
    if (length > headBytesMax) return corrupted("outOfRange")
    if (waiting.length < beginBytes + length) return Result.succeed(undefined)
    const whole = waiting.take(beginBytes + length)
    this.digest = digestOf(whole)
    return decodeHead(found, whole.subarray(beginBytes))
  }

  /**
   * The content of the next frame, in memory of its own if it was sealed; `undefined` until it is there,
   * and after the last. `key`: that of the slot in the head.
   */
  next(key: DataKey | undefined): Result.Result<Buffer | undefined, SnapshotCorrupted> {
    const { digest, waiting } = this
    if (digest === undefined || waiting.length === 0) return Result.succeed(undefined)
    if (this.hasEnded) return corrupted("afterEnd")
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
        : openedBy(key, aadOf(key, digest, number, isLast), content)
    if (Result.isSuccess(opened)) this.hasEnded = isLast
    return opened
  }
}

const openedBy = (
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
  // A later release may have other ways to the key; such a file is not plaintext.
  if (slotCount > 0 && slot === undefined) return corrupted("slotUnknown")
  return Result.succeed({ level, clusterId, savedAtMillis, index, revision, slot, origin })
}

const corrupted = (reason: SnapshotCorrupted["reason"]): Result.Result<never, SnapshotCorrupted> =>
  Result.fail(new SnapshotCorrupted({ reason }))
