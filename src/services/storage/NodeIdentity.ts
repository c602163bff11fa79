/**
 * The key that identifies this node to the other members (SPEC §9). It is created at the first start, and
 * replaced by a sealed key once the cluster seals its values.
 *
 * Do not cache the fields, because they change when the key is replaced. The private key never appears in a
 * message, a log line, the Raft log or a snapshot.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { KekMismatch, KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { ClusterId, Pin } from "../../domain/Ids.ts"
import type { PrivateKey } from "../../domain/peer/NodeKey.ts"
import type { DataDirectoryFailure } from "../../domain/state/Errors.ts"

export interface KeyPair {
  readonly privateKey: PrivateKey
  readonly pin: Pin
}

/** The operations that seal a key which is stored on disk. */
export interface KeySealing {
  /** Returns whether the key is sealed for the same KEKs as this wrapped DEK. True if it is not sealed. */
  readonly isSealedFor: (wrappedDek: Uint8Array) => boolean
  /** Returns the pin of the newest key, which this node's member row should have. */
  readonly newestPin: () => Pin
  /** Reports the pin that this node's member row has now. */
  readonly knownBy: (pin: Pin) => void
  /**
   * Seals the key under the KEKs that open `wrappedDek`, a DEK of the cluster. Creates a new key if the
   * current key was stored in plaintext, or was sealed for a KEK that has been removed.
   */
  readonly seal: (
    clusterId: ClusterId,
    wrappedDek: Uint8Array
  ) => Effect.Effect<void, DataDirectoryFailure | KekMismatch | KekUnavailable>
}

export class NodeIdentity extends Context.Service<
  NodeIdentity,
  KeyPair & {
    /** The previous or the next key. A member that is behind or ahead of this node might expect that key. */
    readonly other?: KeyPair | undefined
    readonly sealing?: KeySealing
  }
>()("sealog/NodeIdentity") {}
