/**
 * Stores the key information that this node keeps outside its log (SPEC §9): the members' keys as of this
 * node's admission, and the vouchers that other members have signed for this node's key.
 *
 * The node never votes until the keys of all possible candidates are durable.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { PinTable } from "../../domain/peer/PinTable.ts"
import type { Signature } from "../../domain/peer/Signature.ts"
import type { DataDirectoryFailure } from "../../domain/state/Errors.ts"

export class PeerKeys extends Context.Service<
  PeerKeys,
  {
    /**
     * Returns the members' pins (public key hashes) from the time when this node joined. Pins in the node's
     * own log take precedence.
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
