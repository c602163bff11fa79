/**
 * Authenticates the origin of a snapshot file (SPEC §16).
 *
 * A snapshot file consists of a head and a series of frames, which hold the data. Each file is encrypted with
 * its own key. Each of the cluster's KEKs has a public key (`KeySlot`), and the head holds the file's key,
 * wrapped for each of these public keys. Anyone who can read a file learns those public keys, and could use
 * them to forge a file that the cluster can decrypt.
 *
 * A *proof* prevents such a forgery, because creating a proof requires a KEK. The proof is an HMAC-SHA-256 of
 * the file's head (`SnapshotFile.provable`). The HMAC key is derived from the KEK with HKDF-SHA-256, using
 * `sealog/snapshot-proof` as the `info` parameter.
 *
 * An operator may restore with only a recovery key, which is a KEK that no node holds. The file has no proof
 * for the recovery key. For this case, the head is also *signed* with the cluster's Ed25519 key. The
 * signature is verified against the fingerprint in the clients' access files.
 *
 * The proof and the signature cover only the head, but they protect the frames indirectly. Every frame is
 * sealed under the file's key, with the head's digest as authenticated data (AAD). Changing a frame therefore
 * requires the file's key.
 *
 * Proofs are compared in constant time. The signed bytes begin with the name of the format, so that the
 * signature cannot be reused in TLS or in a certificate.
 * Proof: `SnapshotProof.test.ts`, `test/security/ForgedSnapshot.test.ts`.
 *
 * The signature is stored as the public key (32 bytes), followed by the Ed25519 signature itself (64 bytes).
 */
import {
  createHmac,
  createSecretKey,
  hkdfSync,
  type KeyObject,
  sign as signEd25519,
  timingSafeEqual,
  verify
} from "node:crypto"
import * as Result from "effect/Result"
import { type KeyEncryptionKey, keyBytes } from "../../encryption/DataKey.ts"
import type { Pin } from "../../Ids.ts"
import * as NodeKey from "../peer/NodeKey.ts"

/** The proofs and the signature that show which cluster saved a snapshot file. */
export interface Origin {
  /** One proof for each KEK that the saving node held. */
  readonly proofs: ReadonlyArray<Uint8Array>
  /** The signature made with the cluster key. */
  readonly signature?: Uint8Array
}

/** An origin without any evidence, as in a plaintext file or a file from an older release. */
export const unknown: Origin = { proofs: [] }

export const proofBytes = 32
export const signatureBytes = 96

const publicKeyBytes = 32
const use = "sealog/snapshot-proof"

/** Derives the HMAC key for creating and verifying proofs from a KEK. The result does not reveal the KEK. */
export function keyOf(kek: KeyEncryptionKey): KeyObject {
  const material = new Uint8Array(hkdfSync("sha256", kek.material, "", use, keyBytes))
  const key = createSecretKey(material)
  material.fill(0)
  return key
}

export const prove = (key: KeyObject, provable: Uint8Array): Buffer =>
  createHmac("sha256", key).update(provable).digest()

/** Returns true if any of the proofs was made with this key. */
export function isProven(key: KeyObject, provable: Uint8Array, { proofs }: Origin): boolean {
  const expected = prove(key, provable)
  return proofs.some((proof) => proof.length === proofBytes && timingSafeEqual(proof, expected))
}

export const sign = (key: NodeKey.PrivateKey, provable: Uint8Array): Buffer =>
  Buffer.concat([NodeKey.publicOf(key), signEd25519(null, provable, key)])

/** Returns the fingerprint of the cluster that signed the file, or `undefined` without a valid signature. */
export function signerOf(provable: Uint8Array, { signature }: Origin): Pin | undefined {
  if (signature?.length !== signatureBytes) return undefined
  const publicKey = signature.subarray(0, publicKeyBytes)
  const isValid = Result.try(() =>
    verify(null, provable, NodeKey.publicKeyOf(publicKey), signature.subarray(publicKeyBytes))
  )
  return Result.getOrElse(isValid, () => false) ? NodeKey.pinOfBytes(publicKey) : undefined
}

/** Splits concatenated 32-byte proofs into a list. Leftover bytes at the end are ignored. */
export const split = (content: Uint8Array): ReadonlyArray<Uint8Array> =>
  Array.from({ length: Math.floor(content.length / proofBytes) }, (_, at) =>
    Uint8Array.from(content.subarray(at * proofBytes, (at + 1) * proofBytes))
  )
