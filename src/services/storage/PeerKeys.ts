/**
 * Stores the pins and vouchers with which this node and its peers authenticate each other (SPEC §9). Both are
 * kept outside the Raft log.
 *
 * A pin is the hash of a member's public key. The store holds the pins that this node received when it
 * joined, and the pins of newcomers that an operator accepted. The node does not vote until it has durably
 * stored the pin of every member that it might vote for.
 *
 * A voucher is another member's signature for this node's public key.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { PinTable } from "../../domain/replication/peer/PinTable.ts"
import type { Signature } from "../../domain/replication/peer/Signature.ts"
import type { DataDirectoryFailure } from "../../domain/storage/Errors.ts"

export class PeerKeys extends Context.Service<
  PeerKeys,
  {
    /**
     * Returns the stored pins (public key hashes). If this node's Raft log also has a pin for a member, the
     * pin in the log takes precedence.
     */
    readonly told: () => PinTable
    /**
     * Returns other members' signatures for this node's key, to present to peers that do not know this node.
     */
    readonly vouchers: () => ReadonlyArray<Signature>
    /** Replaces the stored pins, and returns when they are durable. */
    readonly admit: (pins: PinTable) => Effect.Effect<void, DataDirectoryFailure>
    /**
     * Durably stores a member's signature for this node's key. Only each signer's newest signature is kept.
     */
    readonly keep: (voucher: Signature) => Effect.Effect<void, DataDirectoryFailure>
  }
>()("sealog/PeerKeys") {}
