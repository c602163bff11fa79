/** A client's `Way` to a fake node made of test functions. It uses no network and never retries. */
import * as Effect from "effect/Effect"
import type { Rpc } from "../../src/layers/base/wire/Connection.ts"
import type { Sender } from "../../src/layers/client/Endpoints.ts"

type Request = (payload: never) => Effect.Effect<unknown, unknown>

/** `node` needs to implement only the requests that the test makes. */
export const wayTo = (node: { readonly [Name in keyof Rpc]?: Request }): Sender => ({
  endpoint: () => undefined,
  ask: ((_repeat: unknown, call: (to: unknown) => ReturnType<Request>) =>
    Effect.suspend(() => call(node))) as unknown as Sender["ask"]
})
