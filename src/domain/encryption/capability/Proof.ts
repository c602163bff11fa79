/**
 * The proof that a node holds a data key. A proof is valid only for one challenge and one node (SPEC §14).
 *
 * The proof is an HMAC-SHA-256 over `challenge(32) ‖ clusterId(16) ‖ nodeName ‖ incarnation(16) ‖ keyId(4)`.
 * Numbers in parentheses are sizes in bytes. This input is unambiguous without separators, because only
 * `nodeName` varies in length. The HMAC key is derived from the data key with HKDF-SHA-256, using
 * `sealog/capability-proof` as the `info` parameter.
 *
 * A proof from another node, or for another challenge, is never accepted. Proofs are compared in constant
 * time.
 * Proof: `Proof.test.ts`.
 */
import { createHmac, timingSafeEqual } from "node:crypto"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { ClusterId, Incarnation, NodeName } from "../../Ids.ts"
import type { DataKey } from "../DataKey.ts"

/** What a proof is bound to: the challenge, the challenger's cluster, and the node that answers. */
export interface Subject {
  /** The random bytes of the challenge. They prevent the replay of an earlier proof. */
  readonly nonce: Uint8Array
  /** The cluster of the challenger. */
  readonly clusterId: ClusterId
  /** The name of the node that answers. */
  readonly nodeName: NodeName
  /** The id of the answering node's data directory. */
  readonly incarnation: Incarnation
}

const use = "sealog/capability-proof"

/** Returns a proof that the caller holds `key`. The proof is valid only for this challenge and this node. */
export function prove(key: DataKey, { clusterId, incarnation, nodeName, nonce }: Subject): Buffer {
  const message = ByteWriter.allocate(nonce.length + 36 + nodeName.length)
    .bytes(nonce)
    .hex128(clusterId)
    .ascii(nodeName)
    .hex128(incarnation)
    .u32(key.id)
    .done()
  return createHmac("sha256", key.derived(use).material).update(message).digest()
}

/** Verifies a proof in constant time. */
export function isProof(key: DataKey, subject: Subject, proof: Uint8Array): boolean {
  const expected = prove(key, subject)
  return proof.length === expected.length && timingSafeEqual(expected, proof)
}
