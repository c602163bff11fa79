/** Streams the changes to the store as they are made (SPEC §22). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type { LeaderLost, NodeStopped } from "../../domain/replication/engine/Errors.ts"
import type {
  KeyRefusal,
  RevisionOutOfRange,
  ValueCorrupted
} from "../../domain/store/kv/Errors.ts"
import type { Span } from "../../domain/store/kv/Span.ts"
import type { ChangeSet } from "../../domain/store/watch/Change.ts"
import type {
  Compacted,
  HistoryBytesOutOfRange,
  UpgradeUnfinished
} from "../../domain/store/watch/Errors.ts"
import type { ProposeFailure } from "./Coordinator.ts"
import type { Room } from "./KvStore.ts"

/** Selects the keys to watch, and the revision to start from. */
export interface WatchOptions {
  /** The keys to watch, such as `KvSpan.prefix("user/")` or `KvSpan.key("config")`. */
  readonly span: Span
  /**
   * The first revision to deliver. To miss nothing after a read, pass the read's revision plus one. If
   * absent, the watch starts shortly after its stream is run. Use `SealogWatch.subscribe` to wait until the
   * watch has started.
   */
  readonly from?: Revision | undefined
  /**
   * Pass `false` to wait for a `from` beyond the store's next revision. By default, such a watch fails with
   * `Compacted`, because the store has gone back, as after a restore.
   */
  readonly isResumed?: boolean | undefined
  /**
   * If true, the watch also emits *marks*, which show its progress. A mark is a `ChangeSet` without changes,
   * and means that all changes up to the mark's revision were delivered.
   *
   * The first mark shows where the watch starts. Marks keep arriving even if the watched keys never change,
   * so the latest mark is always a recent enough point at which to resume the watch.
   */
  readonly marks?: boolean | undefined
  /** Meant only for Sealog itself, as in `Kv.pastChanges`. The node ends the watch after one page. */
  readonly isOnePage?: boolean | undefined
  /**
   * Meant only for locks, which wait for one key that existed just before `from`. The node needs no history,
   * because it ends the stream once the key may have changed.
   */
  readonly isKeyWait?: boolean | undefined
  /**
   * A node reserves memory from this budget before it reads the next changes. If absent, there is no limit. A
   * client ignores this option, because the node decides when to send.
   */
  readonly room?: Room | undefined
}

/**
 * Why a watch ended. `Compacted` means that the changes are no longer kept, or that the store has gone back.
 * The other errors have the same meaning as when a write fails.
 */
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

/**
 * Streams the changes to the key-value store as they are made (SPEC §22). If you must know that a watch is
 * established before you write, use `SealogWatch.subscribe`.
 */
export class Watch extends Context.Service<
  Watch,
  {
    /**
     * Streams the changes to these keys in revision order. Each `ChangeSet` holds the changes that one
     * request made. No change is skipped or repeated. A slow consumer falls behind, and finally fails with
     * `Compacted`.
     */
    readonly changes: (options: WatchOptions) => Stream.Stream<ChangeSet, WatchFailure>
    /**
     * Turns on the history of changes, if it is off, and applies `options`. You do not need to call `keep`
     * before a watch, because the method `changes` also turns the history on. By default, the history is
     * deleted a day after the last watch has ended.
     */
    readonly keep: (options: KeepOptions) => Effect.Effect<Kept, KeepFailure>
  }
>()("sealog/Watch") {}

/** Options for the history of changes. The history's size determines how far back a watch can start. */
export interface KeepOptions {
  /**
   * The size limit of the history, initially 64 MiB. If you omit this field, the limit stays as it is. The
   * limit never falls below the leader's setting `keepHistoryBytes`.
   */
  readonly bytes?: number | undefined
  /** Postpones the expiry of the history, because a client is still watching or soon will be. */
  readonly isRenewed?: boolean | undefined
}

/** How far back the history of changes reaches, and how large it may grow. */
export interface Kept {
  /** The oldest revision whose changes are kept. */
  readonly since: Revision
  /** The size limit of the history. */
  readonly bytes: number
}

/** Why the history of changes could not be turned on or resized. */
export type KeepFailure =
  | AccessDenied
  | HistoryBytesOutOfRange
  | LeaderLost
  | ProposeFailure
  | UpgradeUnfinished
