/** The way of a client to a node that is a few functions of a test: nothing is sent, and nothing repeated. */
import * as Effect from "effect/Effect"
import type { Way } from "../../src/layers/client/ClientWay.ts"
import type { Rpc } from "../../src/layers/wire/Connection.ts"

type Request = (given: never) => Effect.Effect<unknown, unknown>

/** `node` has the requests that the test makes. */
export const wayTo = (node: { readonly [Name in keyof Rpc]?: Request }): Way => ({
  endpoint: () => undefined,
  ask: ((_repeat: unknown, call: (to: unknown) => ReturnType<Request>) =>
    Effect.suspend(() => call(node))) as unknown as Way["ask"]
})
