/**
 * The RPC contract of the KV store, which clients import (SPEC §7). Keys and values are binary.
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/layers/server/rpc/RpcSocket.test.ts`.
 */

import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import * as SchemaIssue from "effect/SchemaIssue"
import * as SchemaTransformation from "effect/SchemaTransformation"
import type { Decoded } from "../../base/bytes/ByteReader.ts"
import { LeaseId, Revision } from "../../Ids.ts"
import { NodeStopped, NotLeader, TooManyProposals } from "../../replication/engine/Errors.ts"
import { SessionId } from "../../replication/log/Request.ts"
import * as KvErrors from "../../store/kv/Errors.ts"
import type { Expiry } from "../../store/kv/Txn.ts"
import { LeaseFull, LeaseTimeOutOfRange, LeaseUnknown } from "../../store/lease/Errors.ts"
import {
  SequenceForgotten,
  SequenceOutOfRange,
  SessionUnknown,
  TooManySessions
} from "../../store/session/Errors.ts"
import { UpgradeUnfinished } from "../../store/watch/Errors.ts"
import * as KvFrame from "./KvFrame.ts"
import { proposeFailures } from "./ProposeFailures.ts"

const keyRefusals = [KvErrors.KeyEmpty, KvErrors.KeyTooLarge] as const

/** Identifies a write by its session and sequence number, so that a retry is not applied twice (SPEC §7). */
const session = Schema.optionalKey(
  Schema.Struct({
    sessionId: SessionId,
    sequence: Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER }))
  })
)

/** The lease to attach the key to. The key is deleted when the lease ends. */
const lease = Schema.optional(LeaseId)

/** Why a deletion was refused, or why its outcome is unknown. */
export const DeleteFailure = Schema.Union([
  ...proposeFailures,
  ...keyRefusals,
  SessionUnknown,
  SequenceForgotten,
  SequenceOutOfRange,
  LeaseUnknown,
  LeaseFull
])

/** The failures of a write that carries a value. */
export const WriteFailure = Schema.Union([DeleteFailure, KvErrors.ValueTooLarge])

export const ReadFailure = Schema.Union([
  ...proposeFailures,
  ...keyRefusals,
  KvErrors.ValueCorrupted
])

export const RangeFailure = Schema.Union([ReadFailure, KvErrors.RangeLimitOutOfRange])

export const TxnFailure = Schema.Union([
  WriteFailure,
  KvErrors.TooManyOperations,
  KvErrors.KeyRepeated,
  KvErrors.RevisionOutOfRange,
  KvErrors.RequestTooLarge,
  KvErrors.TxnReadTooLarge,
  KvErrors.ValueCorrupted
])

export const FoundValue = Schema.Struct({
  value: Schema.Uint8Array,
  revision: Revision,
  createRevision: Revision,
  /** Present only if the request has `withExpiry`. `null` means that the key has no lease. */
  lease: Schema.optionalKey(Schema.NullOr(LeaseId)),
  /** Present only if the request has `withExpiry`, and the key has a deadline. */
  expiresAt: Schema.optionalKey(Schema.Int)
})

/** One key and its value, as returned by a range read. */
export const FoundEntry = Schema.Struct({ key: Schema.Uint8Array, ...FoundValue.fields })

/** Which keys a range covers. If `until` is `undefined`, the range has no upper bound. */
export const Span = Schema.Union([
  Schema.TaggedStruct("Between", {
    from: Schema.Uint8Array,
    until: Schema.UndefinedOr(Schema.Uint8Array)
  }),
  Schema.TaggedStruct("Prefix", { prefix: Schema.Uint8Array })
])

const LostKeys = Schema.Struct({
  key: Schema.optionalKey(Schema.Uint8Array),
  after: Schema.optionalKey(Schema.Uint8Array),
  before: Schema.optionalKey(Schema.Uint8Array)
})

const Operator = Schema.Literals(["equal", "notEqual", "less", "greater"])

export const Compare = Schema.Union([
  Schema.TaggedStruct("Exists", { key: Schema.Uint8Array, exists: Schema.Boolean }),
  Schema.TaggedStruct("Revision", {
    key: Schema.Uint8Array,
    operator: Operator,
    revision: Revision
  }),
  Schema.TaggedStruct("Value", {
    key: Schema.Uint8Array,
    operator: Operator,
    value: Schema.Uint8Array
  })
])

export const Operation = Schema.Union([
  Schema.TaggedStruct("Put", { key: Schema.Uint8Array, value: Schema.Uint8Array, lease }),
  Schema.TaggedStruct("Delete", { key: Schema.Uint8Array }),
  Schema.TaggedStruct("Get", { key: Schema.Uint8Array })
])

const AnyOperation = Schema.Union([
  ...Operation.members,
  Schema.TaggedStruct("ExpiringPut", {
    key: Schema.Uint8Array,
    value: Schema.Uint8Array,
    // The binary encoding has no union of untagged objects.
    expiry: Schema.Struct({
      ttlMillis: Schema.optionalKey(Schema.Number),
      expiresAt: Schema.optionalKey(Schema.Number)
    }).pipe(Schema.refine((fields): fields is Expiry => Object.keys(fields).length === 1))
  })
])

/** The result of one operation of a transaction. */
export const OperationResult = Schema.Union([
  Schema.TaggedStruct("Written", { revision: Revision }),
  Schema.TaggedStruct("Deleted", { revision: Revision, deleted: Schema.Boolean }),
  Schema.TaggedStruct("Found", { found: FoundValue }),
  Schema.TaggedStruct("NotFound", {})
])

const TxnDone = Schema.Struct({
  succeeded: Schema.Boolean,
  revision: Revision,
  results: Schema.Array(OperationResult)
})

interface Codec<A> {
  readonly encode: (calls: ReadonlyArray<A>) => Uint8Array
  readonly decode: (bytes: Uint8Array) => Decoded<ReadonlyArray<A>>
}

/**
 * Builds the schema of a frame, which is a list of calls encoded as one byte array. The frame is decoded only
 * once, so authorization, limits and the handler all see the same calls.
 */
export const framed = <A>({ decode, encode }: Codec<A>) =>
  Schema.Uint8Array.pipe(
    Schema.decodeTo(
      Schema.declare((calls: unknown): calls is ReadonlyArray<A> => Array.isArray(calls)),
      SchemaTransformation.transformEffect({
        decode: (bytes: Uint8Array, options) =>
          Result.match(decode(bytes), {
            onFailure: ({ message }) =>
              Exit.fail(new SchemaIssue.InvalidValue({ message }, undefined, options)),
            onSuccess: (calls) => Exit.succeed(calls)
          }),
        encode: (calls: ReadonlyArray<A>) => Exit.succeed(encode(calls))
      })
    )
  )

const Writes = framed({ encode: KvFrame.encodeWrites, decode: KvFrame.decodeWrites })
const Keys = framed({ encode: KvFrame.encodeKeys, decode: KvFrame.decodeKeys })
const Answers = framed({ encode: KvFrame.encodeAnswers, decode: KvFrame.decodeAnswers })

/** The response to a frame. Only RPC carries `protocol`: see `Compatibility.announcement`. */
const FrameResponse = Schema.Struct({ answers: Answers, protocol: Schema.optionalKey(Schema.Int) })

/** The failures that reject a whole `KvFrame`. None of the calls in the frame was started. */
const FrameFailure = Schema.Union([NotLeader, NodeStopped, TooManyProposals])

export class KvApi extends RpcGroup.make(
  Rpc.make("KvPut", {
    payload: { key: Schema.Uint8Array, value: Schema.Uint8Array, lease, session },
    success: Schema.Struct({ revision: Revision }),
    error: WriteFailure
  }),
  Rpc.make("KvDelete", {
    payload: { key: Schema.Uint8Array, session },
    success: Schema.Struct({ revision: Revision, deleted: Schema.Boolean }),
    error: DeleteFailure
  }),
  Rpc.make("KvGet", {
    payload: {
      key: Schema.Uint8Array,
      stale: Schema.Boolean,
      withExpiry: Schema.optionalKey(Schema.Boolean)
    },
    /** `found` is absent if there is no such key. */
    success: Schema.Struct({ found: Schema.optionalKey(FoundValue) }),
    error: ReadFailure
  }),
  Rpc.make("KvRange", {
    payload: Schema.Struct({
      span: Span,
      limit: Schema.Int,
      continuation: Schema.optionalKey(Schema.Uint8Array),
      stale: Schema.Boolean,
      withExpiry: Schema.optionalKey(Schema.Boolean),
      skipsDamaged: Schema.optionalKey(Schema.Boolean),
      viewId: Schema.optionalKey(Schema.String.check(Schema.isMaxLength(64))),
      /** Lets the node return empty values. */
      keysOnly: Schema.optionalKey(Schema.Boolean),
      reverse: Schema.optionalKey(Schema.Boolean),
      /** With `stale` and `withExpiry`, lets the page hold overdue keys. */
      acceptsOverdue: Schema.optionalKey(Schema.Boolean),
      /** Lets the node return the entries in `packed`. */
      acceptsPacked: Schema.optionalKey(Schema.Boolean)
    }).check(
      Schema.makeFilter(
        ({ reverse, skipsDamaged }) =>
          !(reverse && skipsDamaged) || "`reverse` cannot be combined with `skipsDamaged`"
      )
    ),
    /** `continuation` is absent on the last page. */
    success: Schema.Struct({
      entries: Schema.Array(FoundEntry),
      /** If present, this field holds the entries (`PackedPage`). */
      packed: Schema.optionalKey(Schema.Uint8Array),
      /** Present if the node has obeyed `reverse`. */
      isReversed: Schema.optionalKey(Schema.Boolean),
      lost: Schema.optionalKey(Schema.Array(LostKeys)),
      revision: Revision,
      continuation: Schema.optionalKey(Schema.Uint8Array)
    }),
    error: RangeFailure
  }),
  Rpc.make("KvTxn", {
    payload: {
      compares: Schema.Array(Compare),
      onSuccess: Schema.Array(Operation),
      onFailure: Schema.Array(Operation),
      session,
      withExpiry: Schema.optionalKey(Schema.Boolean)
    },
    success: TxnDone,
    error: TxnFailure
  }),
  /** Like `KvTxn`, for puts whose keys expire. */
  Rpc.make("KvTxnExpiring", {
    payload: {
      compares: Schema.Array(Compare),
      onSuccess: Schema.Array(AnyOperation),
      onFailure: Schema.Array(AnyOperation),
      session,
      withExpiry: Schema.optionalKey(Schema.Boolean)
    },
    success: TxnDone,
    error: Schema.Union([TxnFailure, LeaseTimeOutOfRange, UpgradeUnfinished])
  }),
  Rpc.make("KvRaiseRevision", {
    payload: { atLeast: Schema.Number },
    success: Schema.Struct({ revision: Revision }),
    error: Schema.Union([...proposeFailures, KvErrors.RevisionOutOfRange, UpgradeUnfinished])
  }),
  Rpc.make("KvOpenSession", {
    payload: { sessionId: SessionId },
    error: Schema.Union([...proposeFailures, TooManySessions])
  }),
  /** Closes a session. */
  Rpc.make("KvCloseSession", {
    payload: { sessionId: SessionId },
    error: Schema.Union(proposeFailures)
  }),
  /** Returns one answer for each write, in order. */
  Rpc.make("KvWriteAll", {
    payload: { writes: Writes, withExpiry: Schema.optionalKey(Schema.Boolean) },
    success: FrameResponse,
    error: FrameFailure
  }),
  /**
   * Returns one answer for each key, in order. Unless `stale` is set, the node first catches up with the
   * leader, once for all the keys.
   */
  Rpc.make("KvGetAll", {
    payload: { keys: Keys, stale: Schema.Boolean, withExpiry: Schema.optionalKey(Schema.Boolean) },
    success: FrameResponse,
    error: FrameFailure
  })
) {}
