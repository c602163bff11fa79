/**
 * Sends a client's puts, deletions and transactions. Each is applied at most once. A request that exceeds the
 * limits is refused before anything is sent. Results are decoded from the state machine's bytes.
 *
 * Proof: `test/layers/client/KvStoreClient.test.ts`, `test/e2e/KvBytes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { RequestDied } from "../../domain/api/Errors.ts"
import * as Expiry from "../../domain/expiry/Expiry.ts"
import * as Command from "../../domain/kv/Command.ts"
import type { TxnRefusal } from "../../domain/kv/Errors.ts"
import { TxnReadTooLarge } from "../../domain/kv/Errors.ts"
import * as KvResult from "../../domain/kv/Result.ts"
import * as Txn from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import * as LeaseErrors from "../../domain/lease/Errors.ts"
import type {
  ExpiringTxnOptions,
  ExpiryFailure,
  PutOptions,
  TxnOptions,
  WriteOptions
} from "../../services/requests/KvStore.ts"
import * as Calls from "./Calls.ts"
import type { Sender } from "./Endpoints.ts"
import * as Writes from "./Writes.ts"

export const make = Effect.fnUntraced(function* (way: Sender, options: Writes.Options) {
  const call = Calls.make(way)
  const write = yield* Writes.make(way, options)
  const writeTxn = (txn: Txn.Txn, session: WriteOptions["session"]) =>
    write(txn, session).pipe(
      Effect.flatMap(decodeWriteResult("TxnDone", "TxnReadTooLarge")),
      Effect.flatMap(txnResultOf)
    )
  type Written = ReturnType<typeof writeTxn>
  return {
    put: (key: Uint8Array, value: Uint8Array, { lease, session }: PutOptions = {}) =>
      unlessRefused(Command.putRefusalOf({ key, value }), () =>
        Effect.map(
          Effect.flatMap(
            write({ _tag: "Put", key, value, lease }, session),
            decodeWriteResult("Written")
          ),
          ({ revision }) => ({ revision })
        )
      ),
    delete: (key: Uint8Array, { session }: WriteOptions = {}) =>
      unlessRefused(Txn.keyRefusalOf(key), () =>
        Effect.map(
          Effect.flatMap(write({ _tag: "Delete", key }, session), answered("Deleted")),
          ({ deleted, revision }) => ({ revision, deleted })
        )
      ),
    txn: ({ session, ...parts }: TxnOptions & WriteOptions) => {
      const txn: Txn.Txn = { _tag: "Txn", ...parts }
      const readResult = call("KvTxn", parts)
      return unlessRefused(
        Command.txnRefusalOf(txn),
        (): Effect.Effect<
          Effect.Success<Written>,
          Effect.Error<typeof readResult> | Effect.Error<Written>
        > => (Txn.isReadOnly(txn) ? readResult : writeTxn(txn, session))
      )
    },
    txnExpiring: ({
      compares,
      onFailure,
      onSuccess,
      session
    }: ExpiringTxnOptions): Effect.Effect<
      Effect.Success<Written>,
      Effect.Error<Written> | TxnRefusal | ExpiryFailure
    > => {
      const txn: Txn.Txn = { _tag: "Txn", compares, onSuccess, onFailure }
      return unlessRefused(Command.txnRefusalOf(txn) ?? Expiry.refusalIn(txn), () =>
        writeTxn(txn, session)
      )
    }
  }
})

/**
 * Decodes the result of a write that may attach a key to a lease. Works like {@link answered}, but also fails
 * if the lease is unknown or full.
 */
const decodeWriteResult =
  <Tag extends KvResult.KvResult["_tag"]>(...tags: ReadonlyArray<Tag>) =>
  (bytes: Uint8Array) =>
    Effect.flatMap(
      answered<Tag | KvResult.LeaseRefused["_tag"]>(...tags, "LeaseUnknown", "LeaseFull")(bytes),
      (result: KvResult.KvResult) =>
        result._tag === "LeaseUnknown" || result._tag === "LeaseFull"
          ? Effect.fail(LeaseErrors.refusalOf(result))
          : Effect.succeed(result as Extract<KvResult.KvResult, { readonly _tag: Tag }>)
    )

/** Decodes the state machine's result. Fails with `RequestDied` unless the result has an expected tag. */
export const answered =
  <Tag extends KvResult.KvResult["_tag"]>(...tags: ReadonlyArray<Tag>) =>
  (
    bytes: Uint8Array
  ): Effect.Effect<Extract<KvResult.KvResult, { readonly _tag: Tag }>, RequestDied> => {
    const result = Result.getOrUndefined(KvResult.decode(bytes))
    return result !== undefined && (tags as ReadonlyArray<string>).includes(result._tag)
      ? Effect.succeed(result as Extract<KvResult.KvResult, { readonly _tag: Tag }>)
      : Effect.fail(
          new RequestDied({
            endpoint: "the cluster",
            cause: "the response does not match the request"
          })
        )
  }

function txnResultOf(
  result: Extract<KvResult.KvResult, { readonly _tag: "TxnDone" | "TxnReadTooLarge" }>
): Effect.Effect<Omit<KvResult.TxnDone, "_tag">, TxnReadTooLarge> {
  if (result._tag === "TxnReadTooLarge") {
    return Effect.fail(new TxnReadTooLarge({ bytesMax: Limits.answerBytesMax }))
  }
  const { results, revision, succeeded } = result
  return Effect.succeed({ succeeded, revision, results })
}

/** Fails with `refusal` if it is set, and sends nothing. Otherwise sends the request. */
export const unlessRefused = <Refusal, A, E>(
  refusal: Refusal | undefined,
  ask: () => Effect.Effect<A, E>
): Effect.Effect<A, E | Refusal> =>
  refusal === undefined ? Effect.suspend(ask) : Effect.fail(refusal)
