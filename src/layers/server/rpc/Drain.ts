/**
 * Counts the requests that a node is answering, so that a shutdown can let them finish.
 *
 * A request is counted until its response has been sent. Once draining has begun, new requests fail with
 * `NodeStopped` and are not proposed. The shutdown waits at most `NodeConfig.proposalTimeoutMillis` for the
 * counted requests, and never more than `waitMillisMax`.
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`, `test/e2e/ServeStopping.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"

export class RpcDrain extends Context.Service<
  RpcDrain,
  {
    /**
     * Counts a request as in progress until it has ended and its response has been sent, whether the request
     * succeeds or not.
     */
    readonly count: <A, E, R>(exchange: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
    /** Returns the error for a new request, once draining has begun. */
    readonly refusal: () => NodeStopped | undefined
    /**
     * Fails when draining begins. To end a watch or another endless request at shutdown, race the request
     * against this effect.
     */
    readonly draining: Effect.Effect<never, NodeStopped>
    /** Begins draining. Returns when the running requests are answered, or after the time-out. */
    readonly drain: Effect.Effect<void>
  }
>()("sealog/RpcDrain") {}

/** The connections must still have time to close within the limit of `Serving`. */
const waitMillisMax = 10_000

const make = Effect.gen(function* () {
  const { proposalTimeoutMillis } = yield* NodeConfig
  const idle = yield* Latch.make(true)
  const drainStarted = yield* Latch.make(false)
  const stopping = new NodeStopped({ reason: "it is shutting down" })
  let count = 0

  const end = Effect.sync(() => {
    count -= 1
    if (count === 0) idle.openUnsafe()
  })
  return RpcDrain.of({
    count: (exchange) =>
      Effect.suspend(() => {
        // This request will be refused, so do not count it. A client that keeps sending must not delay the
        // shutdown.
        if (drainStarted.isOpen()) return exchange
        count += 1
        idle.closeUnsafe()
        return Effect.ensuring(exchange, end)
      }),
    refusal: () => (drainStarted.isOpen() ? stopping : undefined),
    draining: Effect.andThen(drainStarted.await, Effect.fail(stopping)),
    drain: Effect.suspend(() => {
      drainStarted.openUnsafe()
      return Effect.asVoid(
        Effect.timeoutOption(idle.await, Math.min(proposalTimeoutMillis, waitMillisMax))
      )
    })
  })
})

export const layer: Layer.Layer<RpcDrain, never, NodeConfig> = Layer.effect(RpcDrain, make)
