/** The interface of the key-value store, both in process and over RPC (SPEC §7). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { ClusterId, LeaseId, Revision } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type { LeaderLost, NodeStopped, NotLeader } from "../../domain/replication/engine/Errors.ts"
import type { SessionRefusal } from "../../domain/replication/engine/Outcome.ts"
import type { SessionId, SessionSequence } from "../../domain/replication/log/Request.ts"
import type * as KvFrame from "../../domain/server/api/KvFrame.ts"
import type * as KvErrors from "../../domain/store/kv/Errors.ts"
import type { LostKeys } from "../../domain/store/kv/LostKeys.ts"
import type * as KvResult from "../../domain/store/kv/Result.ts"
import type { Span } from "../../domain/store/kv/Span.ts"
import type { AnyOperation, Compare, Operation } from "../../domain/store/kv/Txn.ts"
import type {
  LeaseFull,
  LeaseTimeOutOfRange,
  LeaseUnknown
} from "../../domain/store/lease/Errors.ts"
import type { KeyedValue, StoredValue } from "../../domain/store/machine/ValueStore.ts"
import type { SequenceOutOfRange, TooManySessions } from "../../domain/store/session/Errors.ts"
import type { UpgradeUnfinished } from "../../domain/store/watch/Errors.ts"
import type { ProposeFailure } from "./Coordinator.ts"

/** The errors of a read, other than invalid arguments. Only a client gets `AccessDenied`. */
export type KvReadFailure = ProposeFailure | KvErrors.ValueCorrupted | NodeStopped | AccessDenied

/** A memory budget for the results of reads. Each result is counted until it has been delivered. */
export interface Room {
  /** Waits until this many bytes are free, and reserves them. */
  readonly take: (bytes: number) => Effect.Effect<void>
  /** Reserves the bytes if they are free now, and returns whether it did. If not, a read may take less. */
  readonly takeNow?: (bytes: number) => boolean
  /** Reports the actual size of the answer, and frees the rest of the reservation. */
  readonly settle: (bytes: number) => void
}

/** The options of a read. By default, a read sees every write that was acknowledged before it began. */
export interface ReadOptions {
  /** Reads the node's applied state without asking other nodes. The data may be old. Default: false. */
  readonly stale?: boolean | undefined
  /**
   * Reads at this revision or later. A node that has reached the revision answers without asking other nodes.
   * Pass the revision of your previous read to make sure that you never see older data.
   */
  readonly atLeast?: Revision | undefined
  /** Makes `get` and `range` return the `lease` and `expiresAt` of each key. Default: false. */
  readonly withExpiry?: boolean | undefined
  /** The read reserves memory from this budget before it starts. If absent, there is no limit. */
  readonly room?: Room | undefined
}

/** Selects one page of keys for `KvStore.range`. */
export interface RangeOptions extends ReadOptions {
  /** The keys to read, such as `KvSpan.prefix("user/")`. */
  readonly span: Span
  /** The maximum number of keys in the page, from 1 to 10,000. A page also ends at 4 MiB. */
  readonly limit: number
  /** The `continuation` of the previous page; absent for the first page. */
  readonly continuation?: Uint8Array | undefined
  /**
   * If no member can read the whole page, returns the readable keys and lists the others in `lost`, instead
   * of failing with `ValueCorrupted`. Default: false.
   */
  readonly skipsDamaged?: boolean | undefined
  /**
   * Asks the node to read all pages at the revision of the first page. Pass the same random string, of at
   * most 64 characters, for each page. The node may decline, so compare the revisions of the pages.
   */
  readonly viewId?: string | undefined
  /**
   * Asks the node to leave each `value` empty. The node meets the same damage, and the pages end at the same
   * keys. Default: false.
   */
  readonly keysOnly?: boolean | undefined
  /**
   * Lists the same keys in descending order. Pass it for every page. With `skipsDamaged`, it causes a
   * defect with a `TypeError`. Default: false.
   */
  readonly reverse?: boolean | undefined
}

/** One page of a range. If it has a `continuation`, pass that to read the next page. */
export interface RangePage {
  /** The keys and their values, in byte order of the keys: ascending, unless `isReversed` is set. */
  readonly entries: ReadonlyArray<KeyedValue>
  /**
   * The store's revision when this page was read. Each page is consistent and linearizable. The store can
   * change between pages. Two pages with the same revision show the same state of the store.
   */
  readonly revision: Revision
  /** The last key of this page, after which the next page starts. The last page has no continuation. */
  readonly continuation?: Uint8Array
  /** True if the store has obeyed `reverse`. Your own `KvStore` must set it too, even on an empty page. */
  readonly isReversed?: boolean
  /** The damaged keys that this page leaves out. Present only with `skipsDamaged`. */
  readonly lost?: ReadonlyArray<LostKeys>
}

/** An atomic transaction. Build its parts with `KvCompare` and `KvOperation`. */
export interface TxnOptions {
  /**
   * The conditions. If all are true, `onSuccess` runs. Otherwise `onFailure` runs. `compares`, `onSuccess`
   * and `onFailure` can each have at most 128 items.
   */
  readonly compares: ReadonlyArray<Compare>
  /** The operations to run if all conditions are true, or if there are none. Use each key only once. */
  readonly onSuccess: ReadonlyArray<Operation>
  /** The operations to run if any condition is false. Use each key only once. */
  readonly onFailure: ReadonlyArray<Operation>
}

/** Lets a compare-and-swap that keeps its key's lifetime try again without a read. */
export interface ConflictOptions {
  /**
   * If `onFailure` is one get and runs, asks for the key's `lease` and `expiresAt`. The result may still lack
   * them, and `lease` is then `undefined`.
   */
  readonly withExpiry?: boolean | undefined
}

/** A transaction whose puts may have an expiry. */
export interface ExpiringTxnOptions
  extends Pick<TxnOptions, "compares">,
    ConflictOptions,
    WriteOptions {
  /** The operations to run if all conditions are true. */
  readonly onSuccess: ReadonlyArray<AnyOperation>
  /** The operations to run if any condition is false. */
  readonly onFailure: ReadonlyArray<AnyOperation>
}

/**
 * The further errors of a write with an expiry. Nothing was written. `UpgradeUnfinished` means that the
 * cluster or the store cannot expire keys.
 */
export type ExpiryFailure = LeaseTimeOutOfRange | UpgradeUnfinished

/** The options of every write. */
export interface WriteOptions {
  /** Makes a retry safe: a write with a session is applied once, however often it is sent (SPEC §7). */
  readonly session?: SessionSequence | undefined
}

/** The options of a put: a session, and a lease for the key. */
export interface PutOptions extends WriteOptions {
  /**
   * Attaches the key to this lease, so that the key is removed when the lease ends. A later `put` without a
   * lease detaches the key (SPEC §23).
   */
  readonly lease?: LeaseId | undefined
}

/**
 * The errors of a write, other than invalid arguments.
 *
 * `SessionRefusal` and `SequenceOutOfRange` occur only with a session. `LeaseUnknown` and `LeaseFull` occur
 * only with a lease. `LeaderLost` occurs only if the write went to another node. Only a client gets
 * `TooManySessions`. On an embedded node, `AccessDenied` occurs only for a key that belongs to your own state
 * machine.
 */
export type KvWriteFailure =
  | ProposeFailure
  | LeaderLost
  | SessionRefusal
  | SequenceOutOfRange
  | LeaseUnknown
  | LeaseFull
  | AccessDenied
  | TooManySessions

/** Checks a write against the current access rules. Returns `undefined` if the write is allowed. */
export type WriteJudge = (write: KvFrame.Write) => AccessDenied | undefined

/**
 * Serves many small calls that a client sent together in one network message. Each call gets its own answer,
 * in order.
 */
export interface Together {
  /** Proposes all writes. If a write fails, the answer for that write is the error. */
  readonly writeAll: (
    writes: ReadonlyArray<KvFrame.Write>,
    /**
     * Returns a function that checks a write against the current access rules. `judge` is called before each
     * attempt to propose the writes, because the rules can change between attempts. Without `judge`, all
     * writes are allowed.
     */
    judge?: () => WriteJudge,
    /** As in {@link ConflictOptions}. */
    withExpiry?: boolean
  ) => Effect.Effect<ReadonlyArray<KvFrame.Answer>>
  /**
   * Checks once with the leader that this node is up to date, then reads the given keys. `stale` skips the
   * check. Each key gets either its value or its own error, for example if the value is corrupted. The call
   * itself fails only with an error that affects every key, such as a failed check.
   */
  readonly getAll: (
    keys: ReadonlyArray<Uint8Array>,
    options: ReadOptions
  ) => Effect.Effect<ReadonlyArray<KvFrame.Answer>, KvReadFailure>
  /** Estimates the size that a key's value has when a write that begins now is applied. */
  readonly storedBytesOf: (key: Uint8Array) => number
}

/**
 * The writes whose callers have stopped waiting, for example after a time-out. Such a write may still be
 * applied, so a lock must not pass to its next holder ahead of the write (SPEC §23).
 */
export interface AbandonedWrites {
  /** Whether an abandoned write may still be on its way. */
  readonly isAnyInFlight: boolean
  /** Waits until a new write cannot overtake the writes that are abandoned now. The wait has a bound. */
  readonly awaitOrder: Effect.Effect<void>
}

/**
 * The replicated key-value store, with keys and values as bytes (SPEC §7). It is provided by
 * `SealogClient.layer`, and by node layers such as `Sealog.layerKv`.
 *
 * A key has 1 to 1,024 bytes, and a value has at most 1 MiB. If a write fails, `Failure.isOpen` says whether
 * the write may still be applied. For strings, use `Kv`. For typed values, use `KvValues`.
 */
export class KvStore extends Context.Service<
  KvStore,
  {
    /** Stores a value. Returns the revision of this write, once the write is durable and applied. */
    readonly put: (
      key: Uint8Array,
      value: Uint8Array,
      options?: PutOptions
    ) => Effect.Effect<{ readonly revision: Revision }, KvWriteFailure | KvErrors.PutRefusal>
    /** Deletes a key. If the key does not exist, `deleted` is false and the revision does not change. */
    readonly delete: (
      key: Uint8Array,
      options?: WriteOptions
    ) => Effect.Effect<
      { readonly revision: Revision; readonly deleted: boolean },
      KvWriteFailure | KvErrors.KeyRefusal
    >
    /**
     * Reads a key linearizably, and returns `undefined` if the key does not exist. With `stale`, a running
     * node answers from its own applied state.
     */
    readonly get: (
      key: Uint8Array,
      options?: ReadOptions
    ) => Effect.Effect<StoredValue | undefined, KvReadFailure | KvErrors.KeyRefusal>
    /** Reads one page of the keys in a span, in ascending order. Linearizable unless `stale` is set. */
    readonly range: (
      options: RangeOptions
    ) => Effect.Effect<RangePage, KvReadFailure | KvErrors.RangeRefusal>
    /**
     * Checks the conditions, and then runs `onSuccess` or `onFailure`. All writes share one revision. A
     * read-only transaction is not written to the log. `atLeast` and `room` apply only to such a read.
     * `TxnReadTooLarge` means that the transaction would read too much, and that nothing was changed.
     */
    readonly txn: (
      options: TxnOptions & ConflictOptions & WriteOptions & Pick<ReadOptions, "atLeast" | "room">
    ) => Effect.Effect<
      Omit<KvResult.TxnDone, "_tag">,
      KvReadFailure | KvWriteFailure | KvErrors.TxnRefusal | KvErrors.TxnReadTooLarge
    >
    /**
     * Like `txn`, for puts whose keys expire (SPEC §28). `Kv` and `KvValues` call this method for a `ttl`. A
     * store without it refuses such writes. If you wrap `put` and `txn`, wrap or omit this method too.
     */
    readonly txnExpiring?: (
      options: ExpiringTxnOptions
    ) => Effect.Effect<
      Omit<KvResult.TxnDone, "_tag">,
      | KvReadFailure
      | KvWriteFailure
      | KvErrors.TxnRefusal
      | KvErrors.TxnReadTooLarge
      | ExpiryFailure
    >
    /**
     * Opens a session under a random id that the client chose. If the outcome is unknown, or the session has
     * ended, choose a new id. A reopened session would apply a repeated write again.
     */
    readonly openSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | LeaderLost | TooManySessions | AccessDenied>
    /**
     * Ends a session, and deletes the results that were kept for answering retries. Call this after the
     * session's last write. An unknown session is not an error. If a write uses the session during this call,
     * the session stays open until it expires.
     */
    readonly closeSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | LeaderLost | AccessDenied>
    /**
     * Raises the store's revision to `atLeast` (at most 2^47), unless it is already higher. No key changes.
     * `importKeys` calls this method. It needs the role `admin` and level 12.
     */
    readonly raiseRevision?: (
      atLeast: number
    ) => Effect.Effect<
      { readonly revision: Revision },
      ProposeFailure | LeaderLost | AccessDenied | UpgradeUnfinished | KvErrors.RevisionOutOfRange
    >
    /**
     * The store's cluster, and whether it encrypts its values and its log. Without this field, `restoreKeys`
     * takes every snapshot for that of another cluster.
     */
    readonly identity?:
      | Effect.Effect<
          { readonly clusterId: ClusterId; readonly isEncrypted: boolean },
          NotLeader | AccessDenied
        >
      | undefined
    /** Tells locks of this store's abandoned writes. If you wrap a store, pass this field on. */
    readonly abandonedWrites?: AbandonedWrites | undefined
    /** Serves batches of client calls. Present only in a node's `KvStore`, not in a client's. */
    readonly together?: Together | undefined
  }
>()("sealog/KvStore") {}
