/**
 * The 12-byte AES-GCM nonces. Each nonce is derived from the data being sealed, so two different messages
 * never share a nonce under one key (SPEC §6).
 *
 * Reusing a nonce under a key reveals the difference of two plaintexts and allows forgery. A counter or a
 * random generator can repeat when a disk, a cluster or a memory image is cloned. A derived nonce repeats
 * only if the key, location and content all repeat, and then the sealed bytes are identical too.
 *
 * A nonce is the first 12 bytes of an HMAC-SHA-256 over `aadLength ‖ AAD ‖ plaintext`. AAD is the additional
 * authenticated data. `aadLength` takes 4 bytes, and marks where the plaintext begins. The HMAC key is
 * derived from the sealing key with HKDF-SHA-256, using no salt and `sealog/nonce` as the `info` parameter.
 *
 * Decryption does not derive the nonce, but reads it from the envelope.
 *
 * The nonce must depend on every byte being sealed. Do not call this module directly. Code that builds an
 * envelope gets its nonce from the key's `nonceOf` method. Proof: `Nonce.test.ts`.
 */
import { createHmac, createSecretKey, hash, hkdfSync, type KeyObject } from "node:crypto"

/** The length of every nonce. */
export const bytes = 12

const hmacKeyBytes = 32
/** The sizes of a block and of a digest of SHA-256. */
const [blockBytes, digestBytes] = [64, 32]
const aadOffset = blockBytes + 4

/**
 * Up to this size of AAD and plaintext, the HMAC is computed as two one-shot hashes (RFC 2104). Creating
 * Node's HMAC object costs more than hashing such a message.
 */
export const shortBytesMax = 8_192

/** The input of the two hashes. It holds only zeros between calls. */
export const scratch: Uint8Array<ArrayBuffer> = new Uint8Array(aadOffset + shortBytesMax)
const scratchView = new DataView(scratch.buffer)
const outerInput = scratch.subarray(0, blockBytes + digestBytes)

/** Zeroes the padded copies of a key once the key has been collected, as Node does for a `KeyObject`. */
const droppedKeys = new FinalizationRegistry<Uint8Array>((pads) => pads.fill(0))

/** The HMAC key that computes the nonces for one encryption key. It has no printable fields. */
export class NonceKey {
  readonly #key: KeyObject
  readonly #innerPad: Uint8Array
  readonly #outerPad: Uint8Array

  /** Derives the HMAC key from the encryption key `material`. */
  constructor(material: KeyObject) {
    const derived = new Uint8Array(hkdfSync("sha256", material, "", "sealog/nonce", hmacKeyBytes))
    const pads = new Uint8Array(2 * blockBytes)
    for (let at = 0; at < blockBytes; at++) {
      pads[at] = (derived[at] ?? 0) ^ 0x36
      pads[blockBytes + at] = (derived[at] ?? 0) ^ 0x5c
    }
    this.#key = createSecretKey(derived)
    derived.fill(0)
    this.#innerPad = pads.subarray(0, blockBytes)
    this.#outerPad = pads.subarray(blockBytes)
    droppedKeys.register(this, pads)
  }

  /** Returns the nonce for sealing `plaintext` with `aad`. */
  nonceOf(aad: Uint8Array, plaintext: Uint8Array): Buffer {
    if (aad.length + plaintext.length <= shortBytesMax) return this.#ofShort(aad, plaintext)
    const aadLength = Buffer.allocUnsafe(4)
    aadLength.writeUInt32BE(aad.length)
    const hmac = createHmac("sha256", this.#key).update(aadLength).update(aad).update(plaintext)
    return hmac.digest().subarray(0, bytes)
  }

  #ofShort(aad: Uint8Array, plaintext: Uint8Array): Buffer {
    const innerBytes = aadOffset + aad.length + plaintext.length
    try {
      scratch.set(this.#innerPad)
      scratchView.setUint32(blockBytes, aad.length)
      scratch.set(aad, aadOffset)
      scratch.set(plaintext, aadOffset + aad.length)
      // A digest is cheaper as a string than as a buffer, which needs memory outside the heap.
      const inner = hash("sha256", scratch.subarray(0, innerBytes), "binary")
      scratch.set(this.#outerPad)
      for (let at = 0; at < digestBytes; at++) scratch[blockBytes + at] = inner.charCodeAt(at)
      const outer = hash("sha256", outerInput, "binary")
      const nonce = Buffer.allocUnsafe(bytes)
      for (let at = 0; at < bytes; at++) nonce[at] = outer.charCodeAt(at)
      return nonce
    } finally {
      scratch.fill(0, 0, Math.max(innerBytes, outerInput.length))
    }
  }
}
