/**
 * Key material in memory: the data keys, and the KEK that wraps them (SPEC §4).
 *
 * A key must be usable but never printable. The constructor copies the key's bytes into a `KeyObject`, and
 * zeroes the source buffer. Every way of printing a key yields `<redacted>`. This protection is best effort:
 * the runtime might already have copied the bytes, and it frees a key's memory only during garbage
 * collection.
 *
 * A `KeyObject` is also faster: `node:crypto` runs at 3.5 times the speed that it reaches with raw bytes.
 * Proof: `DataKey.test.ts`.
 */
import { createSecretKey, hkdfSync, type KeyObject } from "node:crypto"
import { inspect } from "node:util"
import * as Redacted from "effect/Redacted"
import type { ClusterId, KeyId } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import { KekUnavailable } from "./Errors.ts"
import * as KeySlot from "./KeySlot.ts"
import * as Nonce from "./Nonce.ts"

/** A data key seals either values in the state store or entries in the log, never both. */
export type KeyPurpose = "storage" | "raft"

/** The size of a data key and of a KEK (AES-256). */
export const keyBytes = 32

const redacted = "<redacted>"

/** The base class of data keys and KEKs. It keeps the key bytes from being printed. */
abstract class SecretKey {
  readonly #material: KeyObject
  readonly #nonceKey: Nonce.NonceKey

  constructor(bytes: Uint8Array) {
    invariant(bytes.length === keyBytes, "a key has 32 bytes")
    this.#material = createSecretKey(bytes)
    bytes.fill(0)
    this.#nonceKey = new Nonce.NonceKey(this.#material)
  }

  /** The key as a `KeyObject`. Pass it only to `node:crypto`. */
  get material(): KeyObject {
    return this.#material
  }

  /** Derives the AES-GCM nonce for sealing this `plaintext` and `aad` under this key. */
  nonceOf(aad: Uint8Array, plaintext: Uint8Array): Buffer {
    return this.#nonceKey.nonceOf(aad, plaintext)
  }

  /** Returns `<redacted>`, so that the key never appears in a message. */
  toString(): string {
    return redacted
  }

  /** Returns `<redacted>`, so that `JSON.stringify` never reveals the key. */
  toJSON(): string {
    return redacted
  }

  /** Returns `<redacted>`, so that Node's console never prints the key. */
  [inspect.custom](): string {
    return redacted
  }
}

/** Identifies a data key. */
export interface DataKeyIdentity {
  /** The number by which sealed data refers to the key. It is never 0. */
  readonly id: KeyId
  /** Whether the key seals stored values or log entries. */
  readonly purpose: KeyPurpose
  /** The cluster that created the key. Data sealed under the key is bound to this cluster id. */
  readonly clusterId: ClusterId
}

/** An unwrapped data key (DEK). The key can encrypt and decrypt, but prints only as `<redacted>`. */
export class DataKey extends SecretKey implements DataKeyIdentity {
  /** The number by which sealed data refers to the key. It is never 0. */
  readonly id: KeyId
  /** Whether the key seals stored values or log entries. */
  readonly purpose: KeyPurpose
  /** The cluster that created the key. */
  readonly clusterId: ClusterId
  /** `clusterId` as 16 bytes, for the additional authenticated data (AAD). Do not modify the buffer. */
  readonly clusterIdBytes: Buffer
  readonly #derived = new Map<string, DataKey>()

  /** Copies the 32 bytes and zeroes the source. The source must not be a slice of a larger buffer. */
  constructor({ clusterId, id, purpose }: DataKeyIdentity, bytes: Uint8Array) {
    super(bytes)
    invariant(bytes.buffer.byteLength === bytes.length, "key bytes are in a buffer of their own")
    invariant(id !== 0, "key id 0 means no key")
    this.id = id
    this.purpose = purpose
    this.clusterId = clusterId
    this.clusterIdBytes = Buffer.from(clusterId, "hex")
  }

  /**
   * Derives a separate key for each `use`. The derivation is HKDF-SHA-256 (RFC 5869), with no salt and `use`
   * as the info. The derived key has the same id, purpose and cluster as this key, and is cached.
   */
  derived(use: string): DataKey {
    const cached = this.#derived.get(use)
    if (cached !== undefined) return cached
    const bytes = new Uint8Array(hkdfSync("sha256", this.material, "", use, keyBytes))
    const key = new DataKey(this, bytes)
    this.#derived.set(use, key)
    return key
  }

  /** Derives a key as the method {@link derived} does, but with a salt. The result is not cached. */
  salted(salt: Uint8Array, use: string): DataKey {
    return new DataKey(this, new Uint8Array(hkdfSync("sha256", this.material, salt, use, keyBytes)))
  }
}

/**
 * The key-encryption key (KEK): 32 bytes that encrypt the cluster's data keys, and never the data itself. The
 * KEK comes from a `KekProvider`, and prints only as `<redacted>`.
 */
export class KeyEncryptionKey extends SecretKey {
  /**
   * Makes the compiler reject a {@link DataKey} where a KEK is needed. A data key must never wrap another
   * key.
   */
  readonly purpose = "wrap"
  #pair: KeyObject | undefined
  #slotKey: string | undefined

  /**
   * Creates a KEK from 32 bytes, and overwrites the source with zeros. This happens even if the source is
   * inside a `Redacted`. Because its bytes are erased, you cannot use the same buffer for a second key. The
   * source may be a slice of a larger buffer, such as the result of `Buffer.from(text, "base64")`.
   *
   * Throws {@link KekUnavailable} if the length is wrong, or if the buffer was already used for another key.
   * If you call the constructor in a `KekProvider`'s `load`, then `load` fails with that error.
   */
  constructor(source: Uint8Array | Redacted.Redacted<Uint8Array>) {
    const bytes = Redacted.isRedacted(source) ? Redacted.value(source) : source
    const detail = `${bytes.length} bytes`
    if (bytes.length !== keyBytes) throw unusable({ reason: "wrongSize", detail })
    const isZeros = bytes.every((byte) => byte === 0)
    if (isZeros && zeroedBuffers.has(bytes)) {
      throw unusable({
        reason: "missing",
        detail: "these bytes were zeroed when another key was created from them; pass a fresh copy"
      })
    }
    super(bytes)
    if (isZeros) zeroKeks.add(this)
    else zeroedBuffers.add(bytes)
  }

  /**
   * The public half of a key pair that is derived from this KEK, as 64 hex digits. Use it as the `publicKey`
   * of a `KeySlot`. With the public key alone, a node can encrypt data keys for this KEK. Decrypting them
   * takes the KEK itself.
   */
  get slotKey(): string {
    this.#slotKey ??= KeySlot.publicKeyOf(this.pair)
    return this.#slotKey
  }

  /** Computes the X25519 shared secret of this KEK and `publicKey`. Throws if `publicKey` is invalid. */
  agreed(publicKey: string): Buffer {
    return KeySlot.agreed(this.pair, publicKey)
  }

  private get pair(): KeyObject {
    this.#pair ??= KeySlot.privateKeyOf(
      new Uint8Array(hkdfSync("sha256", this.material, "", "sealog/kek", keyBytes))
    )
    return this.#pair
  }
}

/**
 * The buffers that the KEK constructor has zeroed. The constructor rejects them, because a second use would
 * create an all-zero KEK.
 */
const zeroedBuffers = new WeakSet<Uint8Array>()

const zeroKeks = new WeakSet<KeyEncryptionKey>()

/** Whether a KEK is all zeros. Such a KEK must still open the stores that it has encrypted. */
export const isAllZeros = (kek: KeyEncryptionKey): boolean => zeroKeks.has(kek)

const unusable = (problem: Pick<KekUnavailable, "reason" | "detail">) =>
  new KekUnavailable({ source: "the bytes given", ...problem })

/** Encodes the purpose as one byte for AADs and formats: 1 storage, 2 raft. */
export const purposeByte = (purpose: KeyPurpose): 1 | 2 => (purpose === "storage" ? 1 : 2)
