/**
 * Sends operations to a cluster, and repeats them as their rows in `Operations` allow (SPEC §7).
 *
 * Proof: `test/layers/client/ClusterOperations.test.ts`, `test/layers/client/Endpoints.test.ts`.
 */
import type * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import * as Operations from "../../domain/api/Operations.ts"
import type * as RpcConnection from "../wire/Connection.ts"
import type * as Endpoints from "./Endpoints.ts"

/** Operations with one answer. */
export type Tag = Exclude<Operations.ClientTag, "SnapshotSave" | "Watch">

export type Failure<T extends Operations.Tag> = Operations.FailureOf<T> | Endpoints.CallFailure

export type Call = <T extends Tag>(
  tag: T,
  ...given: Operations.Given<T>
) => Effect.Effect<Operations.SuccessOf<T>, Failure<T>>

type Way = Effect.Success<ReturnType<typeof Endpoints.make>>
type Send<T extends Tag> = (
  payload: Operations.PayloadOf<T>
) => Effect.Effect<Operations.SuccessOf<T>, Operations.FailureOf<T> | RpcClientError>

/** Returns what sends operations by this way. */
export const make =
  ({ ask }: Pick<Way, "ask">): Call =>
  <T extends Tag>(tag: T, ...[payload]: Operations.Given<T>) => {
    const given = payload as Operations.PayloadOf<T>
    const repeat = Operations.repeatOf(tag, given)
    const send = (rpc: RpcConnection.Rpc) => (rpc[tag] as unknown as Send<T>)(given)
    // `Idempotent` repeats the others, for callers that want to know the outcome.
    const answer = ask(repeat === "untilKnown" ? "ifNotProposed" : repeat, send)
    return answer as Effect.Effect<Operations.SuccessOf<T>, Failure<T>>
  }
