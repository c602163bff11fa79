/**
 * Sends many small calls to a node in one message, called a frame. If the node runs an earlier release that
 * does not support frames, the calls are sent one by one.
 *
 * This fallback never causes a write to be applied twice. The fallback runs only if the node responds with
 * `Unknown request tag`, which means that the node started none of the calls.
 * Proof: `test/layers/wire/FramedCalls.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as KvFrame from "../../domain/api/KvFrame.ts"
import type { FailureOf, SuccessOf } from "../../domain/api/Operations.ts"
import * as Expiry from "../../domain/expiry/Expiry.ts"
import * as KvResult from "../../domain/kv/Result.ts"
import { UpgradeUnfinished } from "../../domain/watch/Errors.ts"
import * as Connection from "./Connection.ts"

/**
 * The connections whose node has answered that it does not support frames. On a new connection, the client
 * tries frames again.
 */
const withoutFrames = new WeakSet<Connection.Rpc>()

const isUnknown = (defect: unknown): boolean =>
  Connection.saysUnknownRequest(String(defect instanceof Error ? defect.message : defect))

/** Runs `framed`, or falls back to `single` if the node does not support frames. */
const framedOr = <E>(
  node: Connection.Rpc,
  framed: Effect.Effect<{ readonly answers: ReadonlyArray<KvFrame.Answer> }, E>,
  single: Effect.Effect<ReadonlyArray<KvFrame.Answer>, RpcClientError>
): Effect.Effect<ReadonlyArray<KvFrame.Answer>, E | RpcClientError> =>
  Effect.suspend(() =>
    withoutFrames.has(node)
      ? single
      : Effect.catchDefect(
          Effect.map(framed, ({ answers }) => answers),
          (defect) => {
            if (!isUnknown(defect)) return Effect.die(defect)
            withoutFrames.add(node)
            return single
          }
        )
  )

/** Converts the result of a call that is sent without a frame to the format that answers have in a frame. */
const toFrameAnswer = <A, E>(
  call: Effect.Effect<A, E>,
  resultOf: (answer: A) => KvResult.KvResult
): Effect.Effect<KvFrame.Answer, RpcClientError> =>
  call.pipe(
    Effect.map((answer) => KvResult.encode(resultOf(answer))),
    Effect.catch((failure) =>
      isAnswer(failure) ? Effect.succeed(failure) : Effect.fail(failure as RpcClientError)
    )
  )

const isAnswer = (failure: unknown): failure is KvFrame.CallFailure =>
  (failure as { readonly _tag: string })._tag !== "RpcClientError"

const writeOne = (node: Connection.Rpc, { command, session }: KvFrame.Write) => {
  const sessionField = session === undefined ? {} : { session }
  switch (command._tag) {
    case "Put":
      return toFrameAnswer(
        node.KvPut({
          key: command.key,
          value: command.value,
          lease: command.lease,
          ...sessionField
        }),
        ({ revision }) => ({ _tag: "Written", revision })
      )
    case "Delete":
      return toFrameAnswer(node.KvDelete({ key: command.key, ...sessionField }), (result) => ({
        _tag: "Deleted",
        ...result
      }))
    case "Txn": {
      const { compares, onFailure, onSuccess } = command
      const txn = { compares, onSuccess, onFailure, ...sessionField }
      const response: Effect.Effect<
        SuccessOf<"KvTxn">,
        FailureOf<"KvTxnExpiring"> | RpcClientError
      > = Expiry.isAbsentFrom(txn)
        ? node.KvTxn(txn)
        : Effect.catchDefect(node.KvTxnExpiring(txn), (defect) =>
            isUnknown(defect)
              ? Effect.fail(new UpgradeUnfinished({ expiry: "level" }))
              : Effect.die(defect)
          )
      const txnResult = response.pipe(
        Effect.map((answer): KvResult.KvResult => ({ _tag: "TxnDone", ...answer })),
        Effect.catchTag("TxnReadTooLarge", ({ _tag }) => Effect.succeed({ _tag } as const))
      )
      return toFrameAnswer(txnResult, (result) => result)
    }
  }
}

const sendEach = <A>(
  calls: ReadonlyArray<A>,
  ask: (call: A) => Effect.Effect<KvFrame.Answer, RpcClientError>
) => Effect.forEach(calls, ask, { concurrency: "unbounded" })

/**
 * Sends the writes. If the effect fails, the outcome of every write is unknown. If a write can have a large
 * result, send that write alone.
 */
export const writeAll = (node: Connection.Rpc, writes: ReadonlyArray<KvFrame.Write>) => {
  const oneByOne = sendEach(writes, (write) => writeOne(node, write))
  return writes.every(({ command }) => KvFrame.isSmall(command) && !Expiry.isIn(command))
    ? framedOr(node, node.KvWriteAll({ writes }), oneByOne)
    : oneByOne
}

export const getAll = (node: Connection.Rpc, keys: ReadonlyArray<Uint8Array>, stale: boolean) =>
  framedOr(
    node,
    node.KvGetAll({ keys, stale }),
    sendEach(keys, (key) =>
      toFrameAnswer(node.KvGet({ key, stale }), ({ found }) =>
        found === undefined ? { _tag: "NotFound" } : { _tag: "Found", found }
      )
    )
  )
