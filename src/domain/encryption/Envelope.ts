/**
 * The common format of encrypted log entries (`RaftEnvelope`) and encrypted values (`StorageEnvelope`): the
 * byte layout, the cipher, and the checks before decryption (SPEC §5).
 *
 * Shape, with sizes in bytes: `version 0x01 ‖ flag(1) ‖ keyId(4) ‖ nonce(12) ‖ ciphertext ‖ tag(16)`. An
 * envelope is 34 bytes longer than its plaintext. The cipher is AES-256-GCM.
 *
 * The tag is always the last 16 bytes. The tag length is passed to the cipher explicitly, because the runtime
 * would otherwise accept a 4-byte tag, which an attacker can guess.
 *
 * Plaintext is never returned before the tag has verified, and a key is used only for its own purpose.
 * Proof: `RaftEnvelope.test.ts`, `StorageEnvelope.test.ts` (they compare with another implementation, flip
 * every bit, and try every truncation).
 */
import { createCipheriv, createDecipheriv } from "node:crypto"
import * as Result from "effect/Result"
import { asBuffer } from "../base/bytes/ByteReader.ts"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { GroupId, KeyId } from "../Ids.ts"
import type { DataKey, KeyPurpose } from "./DataKey.ts"
import type { EnvelopeReason } from "./Errors.ts"
import * as Nonce from "./Nonce.ts"

/** Looks up an unwrapped data key in the keystore. */
export type KeyLookup = (keyId: KeyId) => DataKey | undefined

/**
 * This version means AES-256-GCM with the layout in this file's header. Another cipher needs a new version.
 */
export const version = 0x01
/** The full length of a GCM tag. */
export const tagBytes = 16
/** The combined size of the header fields: version, flag, key id and nonce. */
export const headerBytes = 6 + Nonce.bytes
/** The bytes that sealing adds. */
export const overheadBytes = headerBytes + tagBytes

const algorithm = "aes-256-gcm"
/** The flag byte is always 0. Bit 0 is reserved for compressed values, which are not supported yet. */
const flag = 0x00

/**
 * Writes the first 25 bytes of the additional authenticated data (AAD). The layout, with sizes in bytes, is
 * `label(1) ‖ version(1) ‖ flag(1) ‖ keyId(4) ‖ clusterId(16) ‖ groupId(2)`.
 * `clusterId` identifies the cluster that created the key.
 *
 * The caller must complete the AAD by appending `moreBytes` bytes to the returned `ByteWriter`.
 */
export const beginAad = (
  label: "F" | "K" | "N" | "P" | "Q" | "R" | "S" | "T",
  { groupId, key }: { readonly key: DataKey; readonly groupId: GroupId },
  moreBytes: number
): ByteWriter =>
  ByteWriter.allocate(25 + moreBytes)
    .u8(label.charCodeAt(0))
    .u8(version)
    .u8(flag)
    .u32(key.id)
    .bytes(key.clusterIdBytes)
    .u16(groupId)

/** The inputs for sealing, besides the plaintext. The nonce is derived from the key, AAD and plaintext. */
export interface Sealing {
  readonly key: DataKey
  readonly aad: Uint8Array
}

/** Encrypts `plaintext` into `out` at offset `from`. The envelope takes `plaintext.length + 34` bytes. */
export function sealInto(
  out: Buffer,
  from: number,
  { aad, key }: Sealing,
  plaintext: Uint8Array
): void {
  const nonce = key.nonceOf(aad, plaintext)
  const cipher = createCipheriv(algorithm, key.material, nonce, { authTagLength: tagBytes })
  cipher.setAAD(aad)
  const writer = ByteWriter.within(out, from, plaintext.length + overheadBytes)
    .u8(version)
    .u8(flag)
    .u32(key.id)
    .bytes(nonce)
    .bytes(cipher.update(plaintext))
  cipher.final()
  writer.bytes(cipher.getAuthTag()).done()
}

/** The inputs for opening an envelope: the available keys, and the AAD that the envelope must match. */
export interface Opening {
  readonly purpose: KeyPurpose
  readonly keys: KeyLookup
  /** Derives the decryption key from the data key. By default the data key itself is used. */
  readonly use?: (key: DataKey) => DataKey
  readonly aadOf: (key: DataKey) => Uint8Array
}

/** Returns the plaintext in a new buffer, or the reason why the envelope does not open. */
export function open(
  { aadOf, keys, purpose, use }: Opening,
  sealed: Uint8Array
): Result.Result<Buffer, EnvelopeReason> {
  const bytes = asBuffer(sealed)
  const dataKey = keyOf(bytes, purpose, keys)
  if (typeof dataKey === "string") return Result.fail(dataKey)
  const key = use === undefined ? dataKey : use(dataKey)
  const plaintext = decrypt(bytes, key, aadOf(key))
  return plaintext === undefined ? Result.fail("tagMismatch") : Result.succeed(plaintext)
}

/**
 * Checks the header without decrypting. Returns the data key for this envelope, or why the header is
 * rejected.
 */
function keyOf(
  sealed: Buffer,
  purpose: KeyPurpose,
  keys: KeyLookup
): DataKey | Exclude<EnvelopeReason, "tagMismatch"> {
  if (sealed.length === 0) return "truncated"
  if (sealed[0] !== version) return "badVersion"
  if (sealed.length < overheadBytes) return "truncated"
  if (sealed[1] !== flag) return "badFlag"
  const key = keys(keyIdOf(sealed))
  return key === undefined || key.purpose !== purpose ? "unknownKeyId" : key
}

/** Returns the plaintext in a new buffer, or `undefined` if the tag does not verify. */
function decrypt(sealed: Buffer, key: DataKey, aad: Uint8Array): Buffer | undefined {
  const tagFrom = sealed.length - tagBytes
  const nonce = sealed.subarray(6, headerBytes)
  const decipher = createDecipheriv(algorithm, key.material, nonce, { authTagLength: tagBytes })
  decipher.setAuthTag(sealed.subarray(tagFrom))
  decipher.setAAD(aad)
  const unverified = decipher.update(sealed.subarray(headerBytes, tagFrom))
  try {
    decipher.final()
    return unverified
  } catch {
    unverified.fill(0)
    return undefined
  }
}

/** Returns the id of the data key in an envelope's header, or 0 if `sealed` is too short. */
export const keyIdOf = (sealed: Uint8Array): KeyId =>
  (sealed.length < 6 ? 0 : asBuffer(sealed).readUInt32BE(2)) as KeyId
