/**
 * The key pair that identifies this node to the other members (SPEC §9). The node creates the key at its
 * first start. Once the cluster encrypts its values, the node generates a replacement key and stores it
 * encrypted.
 *
 * Do not cache the fields, because they change when the key is replaced. The private key never appears in a
 * message, a log line, the Raft log or a snapshot.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { KekMismatch, KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { ClusterId, Pin } from "../../domain/Ids.ts"
import type { PrivateKey } from "../../domain/replication/peer/NodeKey.ts"
import type { DataDirectoryFailure } from "../../domain/storage/Errors.ts"

export interface KeyPair {
  readonly privateKey: PrivateKey
  readonly pin: Pin
}

/** The operations that encrypt (seal) the node's private key on disk. */
export interface KeySealing {
  /**
   * Returns whether the node's key is sealed for exactly the KEKs that can decrypt `wrappedDek`. Also returns
   * true if the node's key is stored in plaintext.
   */
  readonly isSealedFor: (wrappedDek: Uint8Array) => boolean
  /**
   * Returns whether the stored key is plaintext, or `undefined` if it cannot be read. Without this method, an
   * audit does not cover the key.
   */
  readonly isPlaintext?: () => boolean | undefined
  /**
   * Returns the pin (public key hash) of the newest key. The member list should hold this pin for this node.
   */
  readonly newestPin: () => Pin
  /**
   * Call this with the pin (public key hash) that the member list holds for this node. After a KEK is
   * removed, `seal` replaces the encrypted node key only if this pin equals `newestPin()`.
   */
  readonly knownBy: (pin: Pin) => void
  /**
   * Seals the node's key under the same KEKs as `wrappedDek`, a DEK of the cluster. If the current key is
   * stored in plaintext, the call replaces it with a new key. The call also replaces a key that is sealed for
   * a removed KEK, but only once the member list holds the newest pin (see `knownBy`).
   */
  readonly seal: (
    clusterId: ClusterId,
    wrappedDek: Uint8Array
  ) => Effect.Effect<void, DataDirectoryFailure | KekMismatch | KekUnavailable>
}

export class NodeIdentity extends Context.Service<
  NodeIdentity,
  KeyPair & {
    /**
     * While its key is being replaced, the node has an old and a new key pair. `other` is whichever pair is
     * not in use. A member may expect the node to authenticate with `other`, if that member's Raft log is
     * behind or ahead of the node's log.
     */
    readonly other?: KeyPair | undefined
    readonly sealing?: KeySealing
  }
>()("sealog/NodeIdentity") {}
