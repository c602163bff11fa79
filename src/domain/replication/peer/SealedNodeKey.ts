/**
 * The stored form of a node's private key in an encrypted cluster. Because the key is encrypted, a copy of
 * the disk is not enough to impersonate the node (SPEC §9).
 *
 * The node's current private key (*node key*) is derived from a secret in the record. The secret is encrypted
 * in the same way as a data key, so every KEK of the cluster can decrypt it (§4).
 *
 * The current key has replaced an earlier key, which the record also holds, sealed under the secret. The node
 * presents the earlier key to members that have not yet applied the replacement.
 *
 * Neither key can be recovered without a KEK. Proof: `SealedNodeKey.test.ts`.
 *
 * The body of the {@link Record} has this shape (numbers in parentheses are sizes in bytes):
 * `version 0x01 ‖ clusterId(16) ‖ keyId(4) ‖ length(2) ‖ wrapped ‖ length(1) ‖ previous`.
 * `wrapped` is the encrypted secret. `previous` is an {@link Envelope} of the 32 bytes of the earlier key,
 * with the AAD label `"N"`.
 */
import * as Result from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { DataKey, DataKeyIdentity } from "../../encryption/DataKey.ts"
import * as Envelope from "../../encryption/Envelope.ts"
import type { ClusterId, GroupId, KeyId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import * as NodeKey from "./NodeKey.ts"

export interface SealedNodeKey extends DataKeyIdentity {
  readonly wrapped: Uint8Array
  /** The sealed seed of the previous node key. */
  readonly previous: Uint8Array
}

const version = 0x01
const use = "sealog/node"
const groupId = 0 as GroupId
const identity: Record.Identity = { label: "nodeKey", groupId }
const previousBytes = NodeKey.seedBytes + Envelope.overheadBytes

const aadOf = (key: DataKey): Buffer => Envelope.beginAad("N", { key, groupId }, 0).done()

/** Derives the node key from `dek`. */
export function keyOf(dek: DataKey): NodeKey.PrivateKey {
  const seed = dek.derived(use).material.export()
  const key = NodeKey.ofSeed(seed)
  seed.fill(0)
  return key
}

/**
 * Builds the record, and encrypts the `previous` node key with `dek`. The argument `wrapped` is a copy of
 * `dek` that is encrypted with the KEK.
 */
export function seal(
  dek: DataKey,
  wrapped: Uint8Array,
  previous: NodeKey.PrivateKey
): SealedNodeKey {
  const seed = NodeKey.seedOf(previous)
  const envelope = Buffer.alloc(previousBytes)
  Envelope.sealInto(envelope, 0, { key: dek, aad: aadOf(dek) }, seed)
  seed.fill(0)
  const { clusterId, id, purpose } = dek
  return { clusterId, id, purpose, wrapped, previous: envelope }
}

/** Returns the previous node key, or `undefined` if the file was tampered with. */
export function previousOf(
  { previous }: SealedNodeKey,
  dek: DataKey
): NodeKey.PrivateKey | undefined {
  const keys = (id: KeyId) => (id === dek.id ? dek : undefined)
  const seed = Envelope.open({ purpose: dek.purpose, keys, aadOf }, previous)
  if (Result.isFailure(seed)) return undefined
  const key = NodeKey.ofSeed(seed.success)
  seed.success.fill(0)
  return key
}

export function encode({ clusterId, id, previous, purpose, wrapped }: SealedNodeKey): Buffer {
  invariant(purpose === "storage", "a node key is sealed under a storage key")
  const body = ByteWriter.allocate(1 + 16 + 4 + 2 + wrapped.length + 1 + previous.length)
    .u8(version)
    .hex128(clusterId)
    .u32(id)
    .u16(wrapped.length)
    .bytes(wrapped)
    .u8(previous.length)
    .bytes(previous)
    .done()
  return Record.encode(identity, body)
}

export const decode = (bytes: Uint8Array): Result.Result<SealedNodeKey, RecordCorrupted> =>
  Record.decodeAs(identity, bytes, (reader) => {
    reader.version(version)
    const clusterId = reader.hex128() as ClusterId
    const id = reader.within("u32", 1, 0xffffffff) as KeyId
    const wrapped = Buffer.from(reader.block("u16", 1, Limits.wrappedDekBytesMax))
    const previous = Buffer.from(reader.block("u8", previousBytes, previousBytes))
    return { clusterId, id, purpose: "storage", wrapped, previous }
  })
