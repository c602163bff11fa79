/**
 * A client requests a cutover over a real socket and disconnects midway (SPEC §12). Before the marker
 * nothing changes; after it the node finishes the cutover by itself. Another client sees the correct state.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import * as Stages from "../../../support/CutoverStages.ts"
import { put } from "../../../support/NodeCalls.ts"

/** Serves the node on a socket until the test's scope closes. */
const serve = Effect.fnUntraced(function* ({ context }: Stages.StagedNode) {
  const listening = yield* Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(NodeFront.layer),
      Layer.provide(Layer.succeedContext(context))
    )
  )
  const { address } = Context.get(listening, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  return { host: "127.0.0.1", port: address.port }
})

/** Connects a client. `leave` closes its connection. */
const connect = Effect.fnUntraced(function* (endpoint: { host: string; port: number }) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const client = yield* Scope.provide(PlainClient.connect(endpoint), scope)
  return { client, leave: Scope.close(scope, Exit.void) }
})

const until = (condition: () => boolean) =>
  Effect.repeat(Effect.yieldNow, { while: () => !condition() })

/** Each stage, with a predicate that shows that the node has noticed the disconnect. */
const stages: ReadonlyArray<
  readonly [Stages.Stage, hasNoticed: (node: Stages.StagedNode) => boolean]
> = [
  [Stages.gate, ({ holds }) => holds.capability.waitingCount === 0],
  [Stages.draining, ({ state }) => state() === "Idle"],
  [Stages.proposed, ({ isAwaited }) => !isAwaited()],
  [Stages.durable, ({ isAwaited }) => !isAwaited()]
]

describe("a cutover ends cleanly and can be retried if its client disconnects", () => {
  for (const [stage, hasNoticed] of stages) {
    it.live(stage.name, () =>
      Effect.gen(function* () {
        const node = yield* Stages.open(yield* Stages.phase1, stage)
        const inNode = Effect.provideContext(node.context)
        const barrier = yield* inNode(QuiescenceBarrier)
        const { term } = (yield* inNode(RaftEngine)).status()
        const endpoint = yield* serve(node)
        const first = yield* connect(endpoint)
        const second = yield* connect(endpoint)
        // Fake an in-flight write. A real write would keep the engine from answering the preflight.
        if (stage.isDraining) barrier.letIn({ source: "user", term })
        yield* Effect.forkChild(Effect.exit(first.client.call("EnableRaftEnvelope")))
        yield* Stages.reached(stage, node)

        yield* first.leave
        yield* until(() => hasNoticed(node))
        assert.strictEqual(barrier.state().isClosed, stage.mayBeInLog)
        if (stage.mayBeInLog) {
          const refused = yield* Effect.flip(second.client.call("EnableRaftEnvelope"))
          assert.strictEqual(refused._tag, "CutoverInFlight")
          assert.strictEqual((yield* Effect.flip(inNode(put("k", "v"))))._tag, "CutoverInFlight")
          assert.isTrue((yield* second.client.call("EncryptionStatus")).isBarrierClosed)
        }
        node.holds.release()
        if (stage.isDraining) barrier.settle({ count: 1, term })
        yield* barrier.opened

        const { isWrapFlagSet, phase } = yield* second.client.call("EncryptionStatus")
        assert.deepStrictEqual([phase, isWrapFlagSet], stage.mayBeInLog ? [2, true] : [1, false])
        yield* second.client.put("late", "1")
        const retried = yield* second.client.call("EnableRaftEnvelope")
        assert.strictEqual(retried.wasAlreadyActive, stage.mayBeInLog)
        assert.deepStrictEqual(yield* inNode(Stages.markerIndexes), [retried.cutoverIndex])
        yield* second.client.put("sealed", "1")
        assert.isDefined(yield* second.client.get("sealed"))
      })
    )
  }
})
