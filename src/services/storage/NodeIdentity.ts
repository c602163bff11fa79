/**
 * The key by which the other members know this node (SPEC §9): made at the first start of its directory, and
 * replaced by a sealed one once the cluster seals its values.
 *
 * Read the fields afresh each time: both keys change then. What must never happen: the private key in a
 * message, a log line, the log or a snapshot.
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

/** Of a key that lies on a disk. */
export interface KeySealing {
  /** Do the KEKs open it that open this wrapped DEK? So does a key that is not sealed. */
  readonly isSealedFor: (beside: Uint8Array) => boolean
  /** Of the newest key, which the row of this node is to have. */
  readonly newestPin: () => Pin
  /** The row of this node has this pin now. */
  readonly knownBy: (pin: Pin) => void
  /**
   * Returns once the key lies under the KEKs that open `beside`, a wrapped DEK of the cluster. Makes a new
   * key if this one was readable, or sealed for a KEK that is gone.
   */
  readonly seal: (
    clusterId: ClusterId,
    beside: Uint8Array
  ) => Effect.Effect<void, DataDirectoryFailure | KekMismatch | KekUnavailable>
}

export class NodeIdentity extends Context.Service<
  NodeIdentity,
  KeyPair & {
    /** The key before or after this one: a member may have applied less than this node, or more. */
    readonly other?: KeyPair | undefined
    readonly sealing?: KeySealing
  }
>()("sealog/NodeIdentity") {}
