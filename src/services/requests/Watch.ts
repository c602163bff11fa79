/** The changes of the store, as they are made (SPEC §22). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { LeaderLost, NodeStopped } from "../../domain/engine/Errors.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { Revision } from "../../domain/Ids.ts"
import type { KeyRefusal, RevisionOutOfRange, ValueCorrupted } from "../../domain/kv/Errors.ts"
import type { Span } from "../../domain/kv/Span.ts"
import type { ChangeSet } from "../../domain/watch/Change.ts"
import type {
  Compacted,
  HistoryBytesOutOfRange,
  UpgradeUnfinished
} from "../../domain/watch/Errors.ts"
import type { ProposeFailure } from "./Coordinator.ts"

export interface WatchOptions {
  /** A key is `{ _tag: "Between", from: key, until: key ‖ 0x00 }`. */
  readonly span: Span
  /**
   * The first revision to deliver: that of an answer plus one, to miss nothing since. Without it the watch
   * begins some time after its stream is run; `SealogWatch.subscribe` waits for that moment.
   */
  readonly from?: Revision | undefined
  /**
   * Also tells sets without changes: everything up to that revision was told. The first one says where the
   * watch begins; another comes before it would be too late to go on from the last.
   */
  readonly marks?: boolean | undefined
}

/** `Compacted`: changes since then are forgotten; `LeaderLost` and `AccessDenied`: as of a write. */
export type WatchFailure =
  | AccessDenied
  | Compacted
  | KeyRefusal
  | LeaderLost
  | NodeStopped
  | ProposeFailure
  | RevisionOutOfRange
  | UpgradeUnfinished
  | ValueCorrupted

export class Watch extends Context.Service<
  Watch,
  {
    /**
     * What each request changes of these keys, in the order of the revisions, all of it together; none is
     * left out or told twice. Who takes them slowly is told late, and `Compacted` in the end.
     */
    readonly changes: (options: WatchOptions) => Stream.Stream<ChangeSet, WatchFailure>
    /**
     * Has changes kept from now on, unless they are: `changes` does it by itself, and a day after nobody has
     * watched any more they are forgotten.
     */
    readonly keep: (options: KeepOptions) => Effect.Effect<Kept, KeepFailure>
  }
>()("sealog/Watch") {}

export interface KeepOptions {
  /** How much is kept; as much as before if not given, 64 MiB at first. */
  readonly bytes?: number | undefined
  /** Somebody still watches, or will. */
  readonly isRenewed?: boolean | undefined
}

export interface Kept {
  /** From this revision on. */
  readonly since: Revision
  readonly bytes: number
}

export type KeepFailure =
  | AccessDenied
  | HistoryBytesOutOfRange
  | LeaderLost
  | ProposeFailure
  | UpgradeUnfinished
