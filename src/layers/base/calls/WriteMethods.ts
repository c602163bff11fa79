/**
 * Builds the four write methods of a `KvStore` from one function that runs a command (SPEC §7). A node and a
 * client thus check the same limits, and decode results in the same way.
 *
 * Proof: `test/layers/store/KvStore.test.ts`, `test/layers/client/KvStoreClient.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import { isSequence } from "../../../domain/replication/log/Request.ts"
import { RequestDied } from "../../../domain/server/api/Errors.ts"
import * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import * as Expiry from "../../../domain/store/expiry/Expiry.ts"
import * as Command from "../../../domain/store/kv/Command.ts"
import * as KvErrors from "../../../domain/store/kv/Errors.ts"
import type * as KvResult from "../../../domain/store/kv/Result.ts"
import * as Txn from "../../../domain/store/kv/Txn.ts"
import * as LeaseErrors from "../../../domain/store/lease/Errors.ts"
import { SequenceOutOfRange } from "../../../domain/store/session/Errors.ts"
import type {
  ExpiringTxnOptions,
  ExpiryFailure,
  PutOptions,
  ReadOptions,
  Together,
  TxnOptions,
  WriteOptions
} from "../../../services/store/KvStore.ts"

type Tag = KvResult.KvResult["_tag"]
type ResultOf<T extends Tag> = Extract<KvResult.KvResult, { readonly _tag: T }>
type Fields<T extends Tag> = Omit<ResultOf<T>, "_tag">
type TxnReadOptions = Pick<ReadOptions, "atLeast" | "room" | "withExpiry">

export interface Options<E, F> {
  /** Runs a write that is within the limits, and returns the state machine's encoded result. */
  readonly write: (
    command: KvFrame.Write["command"],
    session: WriteOptions["session"],
    withExpiry: boolean | undefined
  ) => Effect.Effect<Uint8Array, E>
  /** Runs a transaction that only reads. */
  readonly read: (
    txn: TxnOptions & Pick<ReadOptions, "atLeast" | "room">
  ) => Effect.Effect<Fields<"TxnDone">, F>
  /** The outcome of a call whose result belongs to another kind of call. */
  readonly mismatch: Effect.Effect<never, NoInfer<E>>
}

/** The failures that a write can have even if it neither reads a value nor sets a deadline. */
type PlainFailure<E> =
  | Exclude<E, ExpiryFailure | KvErrors.ValueCorrupted>
  | LeaseErrors.LeaseUnknown
  | LeaseErrors.LeaseFull
type TxnFailure<E> =
  | PlainFailure<E>
  | KvErrors.ValueCorrupted
  | KvErrors.TxnRefusal
  | KvErrors.TxnReadTooLarge

export interface WriteMethods<E, F> {
  readonly put: (
    key: Uint8Array,
    value: Uint8Array,
    options?: PutOptions
  ) => Effect.Effect<Fields<"Written">, PlainFailure<E> | KvErrors.PutRefusal>
  readonly delete: (
    key: Uint8Array,
    options?: WriteOptions
  ) => Effect.Effect<Fields<"Deleted">, PlainFailure<E> | KvErrors.KeyRefusal>
  readonly txn: (
    options: TxnOptions & WriteOptions & TxnReadOptions
  ) => Effect.Effect<Fields<"TxnDone">, TxnFailure<E> | F>
  readonly txnExpiring: (
    options: ExpiringTxnOptions
  ) => Effect.Effect<Fields<"TxnDone">, TxnFailure<E> | F | ExpiryFailure>
}

export function make<E, F>({ mismatch, read, write }: Options<E, F>): WriteMethods<E, F> {
  const fieldsOf = (
    tag: Tag,
    result: KvResult.KvResult | undefined
  ): Effect.Effect<object, unknown> => {
    if (result?._tag === "LeaseUnknown" || result?._tag === "LeaseFull")
      return Effect.fail(LeaseErrors.refusalOf(result))
    if (result?._tag === "TxnReadTooLarge" && tag === "TxnDone")
      return Effect.fail(new KvErrors.TxnReadTooLarge({ bytesMax: Limits.answerBytesMax }))
    if (result?._tag !== tag) return mismatch
    const { _tag, ...fields } = result
    return Effect.succeed(fields)
  }
  /** The kind of command decides which failures can occur, and {@link WriteMethods} lists them. */
  const run = <T extends Tag, Failure>(
    tag: T,
    command: KvFrame.Write["command"],
    options: (WriteOptions & TxnReadOptions) | undefined
  ) =>
    unlessRefused(refusalOf(command), () =>
      command._tag === "Txn" && Txn.isReadOnly(command)
        ? read({ ...(command as TxnOptions), atLeast: options?.atLeast, room: options?.room })
        : Effect.flatMap(write(command, options?.session, options?.withExpiry), (bytes) =>
            fieldsOf(tag, Result.getOrUndefined(KvFrame.decodeResult(bytes, options?.withExpiry)))
          )
    ) as Effect.Effect<Fields<T>, Failure>
  return {
    put: (key, value, options) =>
      run("Written", { _tag: "Put", key, value, lease: options?.lease }, options),
    delete: (key, options) => run("Deleted", { _tag: "Delete", key }, options),
    txn: (options) => run("TxnDone", txnOf(options), options),
    txnExpiring: (options) => run("TxnDone", txnOf(options), options)
  }
}

/**
 * Builds the write methods of a node. Each write is a frame of one, so a layer states its rule only once, in
 * `writeAll`. `around` wraps each such write.
 */
export const ofFrames = <F>(
  writeAll: Together["writeAll"],
  read: Options<never, F>["read"],
  around = <A, E>(write: Effect.Effect<A, E>) => write
) =>
  make({
    write: (command, session, withExpiry): Effect.Effect<Uint8Array, WriteFailure> => {
      if (session !== undefined && !isSequence(session.sequence))
        return Effect.fail(new SequenceOutOfRange({ sequence: session.sequence }))
      const write = { command, content: KvFrame.contentOf(command), session }
      return around(Effect.flatMap(writeAll([write], undefined, withExpiry), resultOf))
    },
    read,
    mismatch: Effect.sync(() => invariant(false, "a result must match its write") as never)
  })

type WriteFailure = Exclude<KvFrame.CallFailure, RequestDied>

function resultOf([answer]: ReadonlyArray<KvFrame.Answer>): Effect.Effect<
  Uint8Array,
  WriteFailure
> {
  if (answer instanceof Uint8Array) return Effect.succeed(answer)
  return answer instanceof RequestDied ? Effect.die(answer) : Effect.fail(answer!)
}

const txnOf = ({ compares, onFailure, onSuccess }: ExpiringTxnOptions): Txn.Txn => ({
  _tag: "Txn",
  compares,
  onSuccess,
  onFailure
})

const refusalOf = (
  command: KvFrame.Write["command"]
): KvErrors.Refusal | ExpiryFailure | undefined =>
  Command.refusalOf(command) ?? (command._tag === "Txn" ? Expiry.refusalIn(command) : undefined)

/** Runs `andThen` if there is no refusal. A refused call fails without proposing or reading anything. */
export const unlessRefused = <Refusal, A, E>(
  refusal: Refusal | undefined,
  andThen: () => Effect.Effect<A, E>
): Effect.Effect<A, E | Refusal> =>
  refusal === undefined ? Effect.suspend(andThen) : Effect.fail(refusal)
