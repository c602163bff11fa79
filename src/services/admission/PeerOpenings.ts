/**
 * Durably stores the newest opening that this node has seen of each peer incarnation (SPEC §3).
 *
 * The stored openings reveal a rolled-back disk, whose node presents a lower boot count, or the same count
 * with a different opening id. Only a bounded number of non-members is stored. A peer is never accepted
 * before its opening is durable.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Incarnation } from "../../domain/Ids.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import type { PeerOpeningsFull } from "../../domain/peer/Errors.ts"
import type { SeenOpening } from "../../domain/peer/Handshake.ts"
import type { Heard, KnownMembers } from "../../domain/peer/RememberedOpenings.ts"

export class PeerOpenings extends Context.Service<
  PeerOpenings,
  {
    readonly seenOf: (incarnation: Incarnation) => SeenOpening | undefined
    /** Sets the members, whose openings are never forgotten. The next write drops former members. */
    readonly know: (members: KnownMembers) => void
    /** Returns once the opening is durable. Never replaces a newer opening. */
    readonly remember: (heard: Heard) => Effect.Effect<void, LogWriteFailure | PeerOpeningsFull>
  }
>()("sealog/PeerOpenings") {}
