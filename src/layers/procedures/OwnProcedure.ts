/**
 * Runs a procedure on a node in this process, through the node's RPC handlers and without a port.
 *
 * Proof: `test/layers/node/NodeProcedures.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import type { Replica } from "../../services/store/Replica.ts"
import * as Connection from "../base/wire/Connection.ts"
import * as RpcClientSocket from "../client/RpcClientSocket.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"

/** The service `OwnNode` has this shape. */
interface Node extends Pick<Client, "until">, Pick<Replica["Service"], "caughtUp"> {
  readonly connect: Effect.Effect<Connection.Rpc, NodeStopped, Scope.Scope>
  readonly halted?: Effect.Effect<never, NodeStopped>
}

/** How long one request of a procedure is retried, for example during an election. */
const deadlineMillis = 60_000

/** Connects to the node, and returns once the node has caught up. */
const connect = Effect.fnUntraced(function* (node: Node) {
  const rpc = yield* node.connect
  const calls = RpcClientSocket.clientOf({
    ask: (_repeat, call) =>
      Connection.answered(
        "this process",
        Effect.suspend(() => call(rpc))
      ),
    endpoint: () => undefined
  })
  const client: Client = { ...calls, deadlineMillis, ...(node.until && { until: node.until }) }
  yield* untilKnown(client, node.caughtUp)
  return client
})

/** The errors of connecting to the node. */
export type Failure = Effect.Error<ReturnType<typeof connect>>

export const on = <A, E>(
  node: Node,
  procedure: (client: Client) => Stream.Stream<A, E>
): Stream.Stream<A, E | Failure> =>
  Stream.transformPull(Stream.unwrap(Effect.map(connect(node), procedure)), (pull) =>
    // The steps retry `NodeStopped`, as a client of a cluster must. But this node never answers again.
    Effect.succeed(Effect.raceFirst(pull, node.halted ?? Effect.never))
  )
