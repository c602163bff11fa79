/**
 * The engine for a log in a database. Before each read, it asks the database whether this process is still
 * the leader, because another process may have taken over the log (SPEC §25).
 *
 * Proof: `test/layers/node/SharedNode.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { type ReadFailure, SharedLead } from "../../../services/replication/SharedLead.ts"
import * as RaftEngineLive from "../engine/RaftEngineLive.ts"

export const layer = Layer.effect(
  RaftEngine,
  Effect.gen(function* () {
    const engine = yield* RaftEngine
    const { confirmed, giveUp } = yield* SharedLead
    // At shutdown, stop waiting for the database before the engine closes. Finalizers run in reverse order.
    yield* Effect.addFinalizer(() => giveUp)
    return RaftEngine.of({ ...engine, readIndex: Effect.andThen(confirmed, engine.readIndex) })
  })
).pipe(Layer.provide(RaftEngineLive.layer))

/**
 * Makes a node shut down quickly even if the database does not answer. This also applies if the node is
 * interrupted during startup, or if its replay cannot load a page, which fails the layer.
 *
 * A write to the log cannot be interrupted. Without this wrapper, a pending write could delay the shutdown
 * for minutes.
 */
export const closingPromptly = <A, E, R>(
  node: Layer.Layer<A, E, R>
): Layer.Layer<A, E | ReadFailure, R | SharedLead> =>
  Layer.fromBuild(
    Effect.fnUntraced(function* (memoMap, scope) {
      const { giveUp, replayFailed } = yield* SharedLead
      const start = yield* Effect.forkChild(Layer.buildWithMemoMap(node, memoMap, scope))
      return yield* Effect.onExit(Effect.raceFirst(Fiber.join(start), replayFailed), (exit) =>
        Exit.isSuccess(exit)
          ? Scope.addFinalizer(scope, giveUp)
          : Effect.andThen(giveUp, Fiber.interrupt(start))
      )
    })
  )
