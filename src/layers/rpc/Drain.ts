/**
 * Counts the requests a node is answering, so that a stop can let them finish.
 *
 * A request counts until its answer has left. Once draining has begun no request is begun any more:
 * `NodeStopped`, and nothing was proposed. The wait is bounded by `NodeConfig.proposalTimeoutMillis`.
 * Proof: `test/layers/rpc/RpcSocket.test.ts`, `test/e2e/ServeStopping.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import { NodeStopped } from "../../domain/engine/Errors.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"

export class RpcDrain extends Context.Service<
  RpcDrain,
  {
    /** Counts a request and its answer until both have ended in whatever way. */
    readonly count: <A, E, R>(answered: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
    /** Runs a request, if any is begun. */
    readonly serve: <A, E, R>(
      request: Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | NodeStopped, R>
    /** Is no request begun any more? */
    readonly isDraining: () => boolean
    /** Fails when no request is begun any more: for what would never end by itself. */
    readonly draining: Effect.Effect<never, NodeStopped>
    /** Begins no further request; returns when those begun are answered, or after the time-out. */
    readonly drain: Effect.Effect<void>
  }
>()("sealog/RpcDrain") {}

const make = Effect.gen(function* () {
  const { proposalTimeoutMillis } = yield* NodeConfig
  const idle = yield* Latch.make(true)
  const begun = yield* Latch.make(false)
  const stopping = new NodeStopped({ reason: "it is shutting down" })
  let count = 0
  let isDraining = false

  const end = Effect.sync(() => {
    count -= 1
    if (count === 0) idle.openUnsafe()
  })
  return RpcDrain.of({
    count: (answered) =>
      Effect.suspend(() => {
        // It is refused: a client that goes on asking must not hold up the stop.
        if (isDraining) return answered
        count += 1
        idle.closeUnsafe()
        return Effect.ensuring(answered, end)
      }),
    serve: <A, E, R>(request: Effect.Effect<A, E, R>) =>
      Effect.suspend(
        (): Effect.Effect<A, E | NodeStopped, R> => (isDraining ? Effect.fail(stopping) : request)
      ),
    isDraining: () => isDraining,
    draining: Effect.andThen(begun.await, Effect.fail(stopping)),
    drain: Effect.suspend(() => {
      isDraining = true
      begun.openUnsafe()
      return Effect.asVoid(Effect.timeoutOption(idle.await, proposalTimeoutMillis))
    })
  })
})

export const layer: Layer.Layer<RpcDrain, never, NodeConfig> = Layer.effect(RpcDrain, make)
