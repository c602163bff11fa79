/**
 * The optional header that names the members whose KEK source an encryption must not ask again (SPEC §14).
 *
 * Its two requests have no payload. An earlier release would reject a payload, but it ignores a header.
 * Proof: `test/layers/procedures/KekCheck.test.ts`, `test/e2e/KekSource.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Headers from "effect/http/Headers"
import * as RpcClient from "effect/rpc/RpcClient"
import { SkippedSources } from "../../services/encryption/CapabilityGate.ts"

const name = "sealog-unchecked-keks"

/** Adds the header to a request, unless the list is empty. */
export const send = <A, E, R>(
  nodeNames: ReadonlyArray<string>,
  request: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> =>
  nodeNames.length === 0 ? request : RpcClient.withHeaders(request, { [name]: nodeNames.join(",") })

/** Passes the header to this node's gate, and to the leader if the handler forwards the request. */
export function receive<A, E, R>(
  headers: Headers.Headers,
  handler: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> {
  const nodeNames = headers[name]?.split(",") ?? []
  return Effect.provideService(send(nodeNames, handler), SkippedSources, nodeNames)
}
