/**
 * What this node knows of keys beside its own log (SPEC §9): who the members were when it was let in, and
 * what others have signed for its key.
 *
 * What must never happen: a vote before the keys of who may ask for it are durable.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { PinTable } from "../../domain/peer/PinTable.ts"
import type { Signature } from "../../domain/peer/Signature.ts"
import type { DataDirectoryFailure } from "../../domain/state/Errors.ts"

export class PeerKeys extends Context.Service<
  PeerKeys,
  {
    /** Of the members, as they were when this node was let in; its own log goes before it. */
    readonly told: () => PinTable
    /** What speaks for this node where it is not known yet. */
    readonly vouchers: () => ReadonlyArray<Signature>
    /** Returns when it is durable. Replaces what it was told before. */
    readonly admit: (told: PinTable) => Effect.Effect<void, DataDirectoryFailure>
    /** The newest of each signer is kept, durably. */
    readonly keep: (voucher: Signature) => Effect.Effect<void, DataDirectoryFailure>
  }
>()("sealog/PeerKeys") {}
