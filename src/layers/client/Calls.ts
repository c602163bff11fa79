/**
 * Sends operations to a cluster. The table in `Operations` says when each operation may be retried (SPEC §7).
 *
 * Proof: `test/layers/client/ClusterOperations.test.ts`, `test/layers/client/Endpoints.test.ts`.
 */
import type * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as Operations from "../../domain/server/api/Operations.ts"
import type * as Connection from "../base/wire/Connection.ts"
import type * as Endpoints from "./Endpoints.ts"

/** The operations that have a single response. */
export type Tag = Exclude<Operations.ClientTag, "SnapshotSave" | "Watch">

/** The errors of an operation, including those of its connection. */
export type Failure<T extends Operations.Tag> = Operations.FailureOf<T> | Endpoints.CallFailure

export type Call = <T extends Tag>(
  tag: T,
  ...args: Operations.Arguments<T>
) => Effect.Effect<Operations.SuccessOf<T>, Failure<T>>

type Send<T extends Tag> = (
  payload: Operations.PayloadOf<T>
) => Effect.Effect<Operations.SuccessOf<T>, Operations.FailureOf<T> | RpcClientError>

/** Returns a function that sends operations through `ask`. */
export const make =
  ({ ask }: Pick<Endpoints.Sender, "ask">): Call =>
  <T extends Tag>(tag: T, ...[payload]: Operations.Arguments<T>) => {
    const requestPayload = payload as Operations.PayloadOf<T>
    const repeat = Operations.repeatOf(tag, requestPayload)
    const send = (rpc: Connection.Rpc) => (rpc[tag] as unknown as Send<T>)(requestPayload)
    // `ask` does not implement the retry rule `untilKnown`, so this call falls back to the rule
    // `ifNotProposed`. That rule does not retry after an unknown outcome. A caller that needs those retries
    // must use `Idempotent`.
    const answer = ask(repeat === "untilKnown" ? "ifNotProposed" : repeat, send)
    return answer as Effect.Effect<Operations.SuccessOf<T>, Failure<T>>
  }
