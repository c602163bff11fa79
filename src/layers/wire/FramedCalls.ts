/**
 * Many small calls of a node as one message; of a node of an earlier release, which knows no such message,
 * one by one.
 *
 * Such a node answers `Unknown request tag`, and has begun nothing then. What must never happen: a write sent
 * again one by one that a node has taken in. Proof: `test/layers/wire/FramedCalls.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as KvFrame from "../../domain/api/KvFrame.ts"
import * as KvResult from "../../domain/kv/Result.ts"
import * as RpcConnection from "./Connection.ts"

/** Connections to nodes that know no frames. One that is opened later is asked again. */
const withoutFrames = new WeakSet<RpcConnection.Rpc>()

const isUnknown = (defect: unknown): boolean =>
  RpcConnection.saysUnknownRequest(String(defect instanceof Error ? defect.message : defect))

/** The answers of the frame, or of each call if the node knows no frames. */
const framedOr = <E>(
  node: RpcConnection.Rpc,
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

/** What a call was answered by its own route, as a frame has it. */
const answered = <A, E>(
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

const writeOne = (node: RpcConnection.Rpc, { command, session }: KvFrame.Write) => {
  const named = session === undefined ? {} : { session }
  switch (command._tag) {
    case "Put":
      return answered(
        node.KvPut({ key: command.key, value: command.value, lease: command.lease, ...named }),
        ({ revision }) => ({ _tag: "Written", revision })
      )
    case "Delete":
      return answered(node.KvDelete({ key: command.key, ...named }), (done) => ({
        _tag: "Deleted",
        ...done
      }))
    case "Txn": {
      const { compares, onFailure, onSuccess } = command
      const done = node.KvTxn({ compares, onSuccess, onFailure, ...named }).pipe(
        Effect.map((answer): KvResult.KvResult => ({ _tag: "TxnDone", ...answer })),
        Effect.catchTag("TxnReadTooLarge", ({ _tag }) => Effect.succeed({ _tag } as const))
      )
      return answered(done, (result) => result)
    }
  }
}

const each = <A>(
  calls: ReadonlyArray<A>,
  ask: (call: A) => Effect.Effect<KvFrame.Answer, RpcClientError>
) => Effect.forEach(calls, ask, { concurrency: "unbounded" })

/** Fails if nothing is known of any of them. One whose answer may be large is given alone. */
export const writeAll = (node: RpcConnection.Rpc, writes: ReadonlyArray<KvFrame.Write>) => {
  const oneByOne = each(writes, (write) => writeOne(node, write))
  return writes.every(({ command }) => KvFrame.isSmall(command))
    ? framedOr(node, node.KvWriteAll({ writes }), oneByOne)
    : oneByOne
}

export const getAll = (node: RpcConnection.Rpc, keys: ReadonlyArray<Uint8Array>, stale: boolean) =>
  framedOr(
    node,
    node.KvGetAll({ keys, stale }),
    each(keys, (key) =>
      answered(node.KvGet({ key, stale }), ({ found }) =>
        found === undefined ? { _tag: "NotFound" } : { _tag: "Found", found }
      )
    )
  )
