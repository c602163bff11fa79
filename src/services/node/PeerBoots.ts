/**
 * Remembers on disk the latest known run of each peer (SPEC §3). A run, also called an *opening*, lasts from
 * a node's start to its stop. Each run is identified by a boot count and a random id.
 *
 * This node keeps one record per peer. If a peer's disk was rolled back, the record reveals it: the peer
 * presents a lower boot count, or the same count with a different id. This node accepts a peer only after the
 * peer's record is durable. Only a limited number of records are kept for non-members.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Incarnation } from "../../domain/Ids.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import type { PeerOpeningsFull } from "../../domain/replication/peer/Errors.ts"
import type { SeenOpening } from "../../domain/replication/peer/Handshake.ts"
import type { Heard, KnownMembers } from "../../domain/replication/peer/KnownBoots.ts"

export class PeerBoots extends Context.Service<
  PeerBoots,
  {
    readonly seenOf: (incarnation: Incarnation) => SeenOpening | undefined
    /**
     * Sets the current members, whose records are always kept. The records of former members are deleted the
     * next time that `remember` writes to the disk.
     */
    readonly know: (members: KnownMembers) => void
    /**
     * Stores a peer's boot count and opening id, and returns once they are durable. Never replaces a newer
     * record.
     */
    readonly remember: (heard: Heard) => Effect.Effect<void, LogWriteFailure | PeerOpeningsFull>
  }
>()("sealog/PeerOpenings") {}
