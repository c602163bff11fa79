/**
 * Carries a client's requests to the node in the same process, without a socket. The client and the handlers
 * are those of a network, so retries, limits and errors are the same.
 *
 * Proof: `test/layers/node/open/Open.test.ts`, `test/layers/node/open/Transport.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as UnpooledBytes from "../../../domain/base/bytes/UnpooledBytes.ts"
import type { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import * as Connection from "../../base/wire/Connection.ts"
import { ClientTransport } from "../../client/ClientTransport.ts"
import * as Endpoints from "../../client/Endpoints.ts"
import { OwnNode } from "../OwnNode.ts"

export const layer = (deadlineMillis: number): Layer.Layer<ClientTransport, NodeStopped, OwnNode> =>
  Layer.effect(
    ClientTransport,
    Effect.gen(function* () {
      const scope = yield* Effect.scope
      const rpc = withCopies(yield* OwnNode.use(({ connect }) => connect))
      const ifOpen = Effect.suspend(() =>
        scope.state._tag === "Closed" ? Effect.fail(Endpoints.clientClosed) : Effect.void
      )
      const send: Endpoints.Sender["ask"] = (_repeat, call) =>
        Effect.flatMap(ifOpen, () => Connection.answered("this process", call(rpc)))
      // The node can answer at once, so a loop of calls would starve the program's timers and I/O.
      const ask: typeof send = (repeat, call) =>
        Effect.ensuring(send(repeat, call), Effect.yieldNow)
      const endpoint = () => undefined
      // A write or a linearizable get has already waited for a turn of the event loop, in its `Outbox`.
      return { way: { ask, endpoint }, leaderWay: { ask: send, endpoint }, deadlineMillis }
    })
  )

/** These responses can hold the node's own objects. The client decodes or copies the other results. */
const withCopies = (rpc: Connection.Rpc): Connection.Rpc =>
  ({
    ...rpc,
    AdminStatus: () => Effect.map(rpc.AdminStatus(), copyOf),
    Watch: (watch) => Stream.map(rpc.Watch(watch), copyOf)
  }) as Connection.Rpc

/** Copies a response as a socket would, so that the program owns it. */
function copyOf<A>(data: A): A {
  if (typeof data !== "object" || data === null) return data
  if (data instanceof Uint8Array) return UnpooledBytes.copyOf(data) as A
  if (Array.isArray(data)) return data.map(copyOf) as A
  return Object.fromEntries(Object.entries(data).map(([name, part]) => [name, copyOf(part)])) as A
}
