/** What a member remembers in order to rebuild its state (SPEC §26). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { PeersNote } from "../../domain/replication/integrity/PeersNote.ts"
import type { Obstacle } from "../../domain/replication/integrity/Rebuild.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"

export class Rebuilds extends Context.Service<
  Rebuilds,
  {
    readonly peers: () => PeersNote | undefined
    /** Stores the note, unless the stored note is as new. */
    readonly keepPeers: (peers: PeersNote) => Effect.Effect<void, LogWriteFailure>
    /** Returns what prevents an automatic rebuild now. */
    readonly obstacle: () => Obstacle | undefined
    /** Returns the time of the last automatic rebuild, if it was within a day. */
    readonly recentAtMillis: () => number | undefined
    /** Records that an automatic rebuild has succeeded. */
    readonly succeeded: Effect.Effect<void, LogWriteFailure>
    /** Records that this start has found no donor. */
    readonly failed: () => void
    /** Lowers the marks `apply` and `unreadable` to `scan`, because the old state has opened again. */
    readonly retryOldState: () => void
    /** Fails once `DamageMark.stopToRebuild` has run. */
    readonly stopRequested: Effect.Effect<never, RecordCorrupted>
  }
>()("sealog/Rebuilds") {}
