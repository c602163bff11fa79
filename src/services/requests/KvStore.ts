/** The key-value store as its users call it, in process or behind RPC (SPEC §7). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import type { LeaderLost, NodeStopped } from "../../domain/engine/Errors.ts"
import type { SessionRefusal } from "../../domain/engine/Outcome.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { LeaseId, Revision } from "../../domain/Ids.ts"
import type * as KvErrors from "../../domain/kv/Errors.ts"
import type * as KvResult from "../../domain/kv/Result.ts"
import type { Span } from "../../domain/kv/Span.ts"
import type { Compare, Operation } from "../../domain/kv/Txn.ts"
import type { LeaseFull, LeaseUnknown } from "../../domain/lease/Errors.ts"
import type { SessionId, SessionSequence } from "../../domain/log/Request.ts"
import type { KeyedValue, StoredValue } from "../../domain/machine/ValueStore.ts"
import type { SequenceOutOfRange, TooManySessions } from "../../domain/session/Errors.ts"
import type { ProposeFailure } from "./Coordinator.ts"

/** Beside its refusals, which come before anything is proposed. `AccessDenied`: only of a client. */
export type KvReadFailure = ProposeFailure | KvErrors.ValueCorrupted | NodeStopped | AccessDenied

/** Room for what a read answers, where answers have to wait until their readers take them. */
export interface Room {
  /** Returns when there is room for so many bytes, and takes it. */
  readonly take: (bytes: number) => Effect.Effect<void>
  /** The answer has only so many: gives back the rest of what was taken. */
  readonly settle: (bytes: number) => void
}

export interface ReadOptions {
  readonly stale?: boolean | undefined
  /**
   * Not older than this answer that the caller has had: a node that is so far answers without asking others.
   * For the second of two reads that belong together.
   */
  readonly atLeast?: Revision | undefined
  /** Taken before anything is read, and settled; endless if left out. */
  readonly room?: Room | undefined
}

export interface RangeOptions extends ReadOptions {
  readonly span: Span
  /** Entries, 1..10,000; fewer are answered where their bytes pass `Limits.answerBytesMax`. */
  readonly limit: number
  /** That of the page before; none for the first page. */
  readonly continuation?: Uint8Array | undefined
}

export interface RangePage {
  readonly entries: ReadonlyArray<KeyedValue>
  /**
   * Of the store when this page was read. Each page is consistent in itself and linearizable; pages
   * of one revision are of one moment, others may not be.
   */
  readonly revision: Revision
  /** Absent if that was all, else what the next page goes on after: the last key of this one. */
  readonly continuation?: Uint8Array
}

export interface TxnOptions {
  /** If all hold `onSuccess` is done, else `onFailure`. At most 128, like each branch. */
  readonly compares: ReadonlyArray<Compare>
  readonly onSuccess: ReadonlyArray<Operation>
  readonly onFailure: ReadonlyArray<Operation>
}

/** A write with a session is applied once, however often it is asked for (SPEC §7). */
export interface WriteOptions {
  readonly session?: SessionSequence | undefined
}

export interface PutOptions extends WriteOptions {
  /** The key is removed when this lease ends, unless it was put again by then without it (SPEC §23). */
  readonly lease?: LeaseId | undefined
}

/**
 * `SessionRefusal` and `SequenceOutOfRange`: only of a write with a session; `LeaseUnknown` and `LeaseFull`:
 * only of one with a lease; `LeaderLost`: only of one that went to another node; the last two: only of a
 * client.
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

/** Why a write may not be done, by what is applied when it is asked; `undefined` if it may. */
export type WriteJudge = (write: KvFrame.Write) => AccessDenied | undefined

/** Many small calls at once, each answered for itself, in their order: what a node serves to clients. */
export interface Together {
  readonly writeAll: (
    writes: ReadonlyArray<KvFrame.Write>,
    /** Made before each attempt to propose them; without it all may be done. */
    judge?: () => WriteJudge
  ) => Effect.Effect<ReadonlyArray<KvFrame.Answer>>
  /** By one read index, unless `stale`. Fails if none of them could be read. */
  readonly getAll: (
    keys: ReadonlyArray<Uint8Array>,
    options: ReadOptions
  ) => Effect.Effect<ReadonlyArray<KvFrame.Answer>, KvReadFailure>
}

export class KvStore extends Context.Service<
  KvStore,
  {
    /** Returns the revision of this write, once it is applied. */
    readonly put: (
      key: Uint8Array,
      value: Uint8Array,
      options?: PutOptions
    ) => Effect.Effect<{ readonly revision: Revision }, KvWriteFailure | KvErrors.PutRefusal>
    /** `deleted` is false, and the revision unchanged, if there was no such key. */
    readonly delete: (
      key: Uint8Array,
      options?: WriteOptions
    ) => Effect.Effect<
      { readonly revision: Revision; readonly deleted: boolean },
      KvWriteFailure | KvErrors.KeyRefusal
    >
    /** Linearizable unless `stale`, which answers from this node's applied state, until it halts. */
    readonly get: (
      key: Uint8Array,
      options?: ReadOptions
    ) => Effect.Effect<StoredValue | undefined, KvReadFailure | KvErrors.KeyRefusal>
    /** One page of the keys of a span, ascending. Linearizable unless `stale`. */
    readonly range: (
      options: RangeOptions
    ) => Effect.Effect<RangePage, KvReadFailure | KvErrors.RangeRefusal>
    /**
     * Compares, then one of two branches, as one request with at most one revision. One that only
     * reads is not proposed, and `atLeast` is for such a one. `TxnReadTooLarge`: it would open too many
     * values; nothing was changed.
     */
    readonly txn: (
      options: TxnOptions & WriteOptions & Pick<ReadOptions, "atLeast">
    ) => Effect.Effect<
      Omit<KvResult.TxnDone, "_tag">,
      KvReadFailure | KvWriteFailure | KvErrors.TxnRefusal | KvErrors.TxnReadTooLarge
    >
    /** Opens a session under an id that the client has drawn; repeating it does no harm. */
    readonly openSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | LeaderLost | TooManySessions | AccessDenied>
    /**
     * Ends a session whose client writes no more, and forgets its results. One that is not there is no
     * error; one that is used meanwhile stays, and ends when it has been idle for long.
     */
    readonly closeSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | LeaderLost | AccessDenied>
    /** Absent where the store is not that of a node. */
    readonly together?: Together | undefined
  }
>()("sealog/KvStore") {}
