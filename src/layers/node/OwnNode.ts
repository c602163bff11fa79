/**
 * Connects a program to the RPC handlers of the node that it embeds, without a port.
 *
 * The service is separate from `ClientWay`, because one program can have both a node and a client of another
 * cluster. The order of its layers must not decide which of the two a procedure encrypts.
 * Proof: `test/layers/node/NodeProcedures.test.ts`.
 */
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { AppliedState, type JobCondition } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { Replica } from "../../services/store/Replica.ts"
import * as Handlers from "../server/rpc/Handlers.ts"

/** A client with one method for each operation of the API. */
type Rpc = Effect.Success<ReturnType<typeof Handlers.clientInProcess>>

/**
 * The node that this program embeds. `NodeProcedures` require this service, and the layers of `Sealog`,
 * `Member`, `SharedNode` and `MovableNode` provide it. You do not need to use the service directly.
 */
export class OwnNode extends Context.Service<
  OwnNode,
  {
    /** Connects to the node as its operator, until the scope or the node closes. */
    readonly connect: Effect.Effect<Rpc, NodeStopped, Scope.Scope>
    /** Returns once the node has applied everything that was committed before the call. */
    readonly caughtUp: Replica["Service"]["caughtUp"]
    /** Returns once the node's state meets the condition. The caller must bound the wait. */
    readonly until?: (isMet: JobCondition) => Effect.Effect<void>
    /** Fails when the node closes or halts, for example because another process has opened its log. */
    readonly halted?: Effect.Effect<never, NodeStopped>
  }
>()("sealog/OwnNode") {}

/** Builds the handlers only for a connection, so a node that runs no procedure does not pay for them. */
export const layer: Layer.Layer<OwnNode, never, AppliedState | Handlers.Services | RaftEngine> =
  Layer.effect(
    OwnNode,
    Effect.gen(function* () {
      const nodeScope = yield* Effect.scope
      const telemetry = yield* Telemetry
      // The log names the remote callers of administration. The program's own calls of a service are not
      // in it.
      const services = Context.add(yield* Effect.context<Handlers.Services>(), Telemetry, {
        ...telemetry,
        report: (event) => (event._tag === "Administered" ? undefined : telemetry.report(event))
      })
      const { caughtUp, stopped } = yield* Replica
      const closed = Effect.failSync(() => new NodeStopped({ reason: "it was closed" }))
      const isClosed = yield* Effect.acquireRelease(Deferred.make<void>(), (isClosed) =>
        Deferred.succeed(isClosed, undefined)
      )
      const halted = Effect.raceFirst(
        Effect.catch(stopped, ({ message }) => new NodeStopped({ reason: message })),
        Effect.andThen(Deferred.await(isClosed), closed)
      )
      const connect = Effect.gen(function* () {
        if (nodeScope.state._tag === "Closed") return yield* closed
        const scope = yield* Effect.acquireRelease(Scope.fork(nodeScope), (scope) =>
          Scope.close(scope, Exit.void)
        )
        return yield* Handlers.clientOfProgram.pipe(
          Scope.provide(scope),
          Effect.provideContext(services)
        )
      })
      const applied = yield* AppliedState
      const { appliedBeyond } = yield* RaftEngine
      const until = Effect.fnUntraced(function* (isMet: JobCondition) {
        while (!isMet(applied)) yield* appliedBeyond(applied.position.index)
      })
      return OwnNode.of({ caughtUp, connect, halted, until })
    })
  )
