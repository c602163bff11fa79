/**
 * The challenge with which a leader checks that a node can use the cluster's data keys. The leader sends a
 * challenge before each step that enables encryption, and before a node joins (SPEC §14).
 *
 * A challenge asks about the active data keys, or about a throwaway key if the cluster has no keys yet. For
 * each key, the node answers with a proof: an HMAC that only a holder of that key can compute.
 *
 * The challenge also carries each key in wrapped (encrypted) form. If a node does not hold a key yet, the
 * node decrypts the wrapped copy with its KEK. So even a lagging node or a non-member can answer.
 *
 * A challenge is never reused, because reuse would let an attacker replay an old proof.
 * Proof: `Challenge.test.ts`.
 *
 * Shape, with sizes in bytes in parentheses:
 * - `"SEALOGQ" ‖ version(1) ‖ requestId(8) ‖ nonce(32) ‖ clusterId(16) ‖ keyCount(1)`
 * - then for each key, ascending by id: `keyId(4) ‖ purpose(1) ‖ clusterId(16) ‖ length(2) ‖ wrapped`
 *
 * `version` is 0x02 if the challenge asks for the node's pin, and 0x01 otherwise. `purpose` is 1 for a
 * storage key and 2 for a raft key.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { ClusterId, KeyId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { type DataKeyIdentity, purposeByte } from "../DataKey.ts"

/** A data key for which the node must give a proof. `clusterId` is the cluster that created the key. */
export interface AskedKey extends DataKeyIdentity {
  /** The key in wrapped form, so that a node that does not hold the key yet can unwrap it. */
  readonly wrapped: Uint8Array
}

export interface Challenge {
  /** A random id. The node copies it into the answer. */
  readonly requestId: bigint
  /** 32 random bytes. Each proof is computed over them, so an old proof cannot be replayed. */
  readonly nonce: Uint8Array
  /** The cluster of the challenger. */
  readonly clusterId: ClusterId
  /** At most one key per purpose, ascending by id. The list is empty if no proof is needed. */
  readonly keys: ReadonlyArray<AskedKey>
  /** Asks for the hash of the node's public key (its `Pin`). */
  readonly asksPin?: boolean
}

const magic = "SEALOGQ"
/** The two versions differ only in whether the challenge asks for a pin. */
const versionWithoutPin = 0x01
const versionWithPin = 0x02
export const nonceBytes = 32
const keysMax = 2
const headBytes = magic.length + 1 + 8 + nonceBytes + 16 + 1
const keyHeadBytes = 4 + 1 + 16 + 2

/** The maximum size of a challenge. A receiver rejects anything longer from an unidentified sender. */
export const bytesMax = headBytes + keysMax * (keyHeadBytes + Limits.wrappedDekBytesMax)

export function encode({ asksPin, clusterId, keys, nonce, requestId }: Challenge): Buffer {
  const keyBytes = keys.reduce((sum, { wrapped }) => sum + keyHeadBytes + wrapped.length, 0)
  const writer = ByteWriter.allocate(headBytes + keyBytes)
    .ascii(magic)
    .u8(asksPin === true ? versionWithPin : versionWithoutPin)
    .u64BigInt(requestId)
    .bytes(nonce)
    .hex128(clusterId)
    .u8(keys.length)
  for (const { clusterId: keyClusterId, id, purpose, wrapped } of keys) {
    writer.u32(id).u8(purposeByte(purpose)).hex128(keyClusterId).u16(wrapped.length).bytes(wrapped)
  }
  return writer.done()
}

/** Decodes a challenge. Fails with `unknownVersion` for an unsupported protocol version. */
export function decode(bytes: Uint8Array): Decoded<Challenge> {
  const reader = new ByteReader("capability challenge", bytes)
  if (reader.bytes(magic.length).toString("latin1") !== magic) reader.refuse("unknownTag")
  const asksPin = reader.versionUpTo(versionWithPin) === versionWithPin
  const requestId = reader.u64BigInt()
  const nonce = reader.bytes(nonceBytes)
  const clusterId = reader.hex128() as ClusterId
  const count = reader.within("u8", 0, keysMax)
  const keys: Array<AskedKey> = []
  for (let at = 0; at < count && !reader.isRefused; at++) {
    const id = reader.within("u32", (keys.at(-1)?.id ?? 0) + 1, 0xffffffff) as KeyId
    const purpose = reader.choice(1, 2, "unknownTag") === 1 ? "storage" : "raft"
    const keyClusterId = reader.hex128() as ClusterId
    const wrapped = reader.block("u16", 1, Limits.wrappedDekBytesMax)
    if (keys.some((key) => key.purpose === purpose)) reader.refuse("outOfRange")
    keys.push({ id, purpose, clusterId: keyClusterId, wrapped })
  }
  return reader.end({ requestId, nonce, clusterId, keys, ...(asksPin ? { asksPin } : {}) })
}
