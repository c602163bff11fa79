/** The socket and memory connections to the leader pass the same contract. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import * as MemberConnectionMemory from "../../../../src/layers/server/forwarding/MemberConnectionMemory.ts"
import * as MemberConnectionSocket from "../../../../src/layers/server/forwarding/MemberConnectionSocket.ts"
import { MemoryMembers } from "../../../../src/layers/server/forwarding/MemoryMembers.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { describeMemberConnection } from "../../../contracts/MemberConnection.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import { serve } from "../../../support/StubNode.ts"

const proposalTimeoutMillis = 50

/** The node that sends the requests. */
const asking = (peers: Stub.Script["peers"] = () => []) =>
  Stub.layer({ script: { memberId: 1, beforeWrite: Effect.void, peers }, proposalTimeoutMillis })

describeMemberConnection("the connection to the leader over a socket", (script) =>
  Effect.gen(function* () {
    const scope = yield* Scope.make()
    const at = yield* Scope.provide(serve(script, { proposalTimeoutMillis }), scope)
    const peers = () => [{ peer: 2, endpoint: Endpoint.format(at) }]
    const context = yield* Layer.build(
      MemberConnectionSocket.layer.pipe(Layer.provide(asking(peers)))
    )
    yield* Effect.addFinalizer(() => Scope.close(scope, Exit.void))
    return {
      connection: Context.get(context, MemberConnection),
      stop: Scope.close(scope, Exit.void)
    }
  })
)

describeMemberConnection("the connection to the leader in memory", (script) =>
  Effect.gen(function* () {
    const members = new MemoryMembers()
    const scope = yield* Scope.make()
    const node = Stub.layer({ script, proposalTimeoutMillis })
    const served = Layer.provide(MemberConnectionMemory.served({ members }), node)
    yield* Layer.buildWithScope(served, scope)
    const context = yield* Layer.build(
      MemberConnectionMemory.layer({ members }).pipe(Layer.provide(asking()))
    )
    yield* Effect.addFinalizer(() => Scope.close(scope, Exit.void))
    return {
      connection: Context.get(context, MemberConnection),
      stop: Scope.close(scope, Exit.void)
    }
  })
)
