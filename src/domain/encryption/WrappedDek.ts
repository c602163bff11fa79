/**
 * A data key in the form that is stored and replicated: sealed under the KEK with AES-256-GCM (SPEC §4).
 *
 * Shape (numbers in parentheses are sizes in bytes):
 * - the wrapped key, 61 bytes: `version 0x01 ‖ nonce(12) ‖ ciphertext(32) ‖ tag(16)`
 * - the AAD, 22 bytes: `"K" ‖ clusterId(16) ‖ keyId(4) ‖ purpose(1)`. The purpose is 1 for `storage` and 2
 *   for `raft`.
 *
 * Because of the AAD, decryption fails if the key id, the purpose or the cluster id differs. A key is
 * returned only after its authentication tag is verified. Temporary buffers with key bytes are zeroed.
 * Proof: `WrappedDek.test.ts`.
 */
import { createCipheriv, createDecipheriv } from "node:crypto"
import * as Result from "effect/Result"
import { asBuffer } from "../base/bytes/ByteReader.ts"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import {
  DataKey,
  type DataKeyIdentity,
  type KeyEncryptionKey,
  keyBytes,
  purposeByte
} from "./DataKey.ts"
import { type EnvelopeReason, EnvelopeRefused } from "./Errors.ts"
import * as Nonce from "./Nonce.ts"

/** The size of a wrapped data key. */
export const bytes = 61

const version = 0x01
const tagBytes = 16
const algorithm = "aes-256-gcm"

/** Wraps `dek` under `kek`. The same two keys always produce the same bytes. */
export function wrap(kek: KeyEncryptionKey, dek: DataKey): Buffer {
  const aad = aadOf(dek)
  const plaintext = dek.material.export()
  const nonce = kek.nonceOf(aad, plaintext)
  const cipher = createCipheriv(algorithm, kek.material, nonce, { authTagLength: tagBytes })
  cipher.setAAD(aad)
  const ciphertext = cipher.update(plaintext)
  plaintext.fill(0)
  cipher.final()
  return ByteWriter.allocate(bytes)
    .u8(version)
    .bytes(nonce)
    .bytes(ciphertext)
    .bytes(cipher.getAuthTag())
    .done()
}

/** Returns the data key if `wrapped` was wrapped under `kek` with this `identity`. */
export function unwrap(
  {
    identity,
    kek
  }: {
    /** The KEK under which the key was wrapped. */
    readonly kek: KeyEncryptionKey
    /** The id, purpose and cluster that the key must have. */
    readonly identity: DataKeyIdentity
  },
  wrapped: Uint8Array
): Result.Result<DataKey, EnvelopeRefused> {
  const sealed = asBuffer(wrapped)
  if (sealed.length === 0) return refuse(identity, "truncated")
  if (sealed[0] !== version) return refuse(identity, "badVersion")
  if (sealed.length < bytes) return refuse(identity, "truncated")
  // Version 1 has a fixed length, so extra bytes mean that the wrapped key was altered.
  if (sealed.length > bytes) return refuse(identity, "tagMismatch")
  const ciphertextFrom = 1 + Nonce.bytes
  const nonce = sealed.subarray(1, ciphertextFrom)
  const decipher = createDecipheriv(algorithm, kek.material, nonce, { authTagLength: tagBytes })
  decipher.setAuthTag(sealed.subarray(ciphertextFrom + keyBytes))
  decipher.setAAD(aadOf(identity))
  const unverified = decipher.update(sealed.subarray(ciphertextFrom, ciphertextFrom + keyBytes))
  try {
    decipher.final()
  } catch {
    unverified.fill(0)
    return refuse(identity, "tagMismatch")
  }
  return Result.succeed(new DataKey(identity, unverified))
}

const aadOf = ({ clusterId, id, purpose }: DataKeyIdentity): Buffer =>
  ByteWriter.allocate(22).ascii("K").hex128(clusterId).u32(id).u8(purposeByte(purpose)).done()

const refuse = (
  { id }: DataKeyIdentity,
  reason: EnvelopeReason
): Result.Result<never, EnvelopeRefused> =>
  Result.fail(new EnvelopeRefused({ envelope: "wrappedDek", keyId: id, reason }))
