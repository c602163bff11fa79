/**
 * A test program: an application with an embedded node. Its state machine has a bug, which a request
 * triggers as soon as the application starts. The program never exits the process explicitly.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KekProviderNone, NodeName, Replica, Sealog, StateMachine } from "../../src/index.ts"

const machine = Layer.succeed(StateMachine, {
  apply: (request) => {
    if (request.length > 0) throw new TypeError("not a function")
    return request
  },
  read: (query) => query
})

const server = Layer.effectDiscard(
  Effect.gen(function* () {
    const replica = yield* Replica
    yield* Effect.addFinalizer(() => Effect.sync(() => process.stdout.write("released\n")))
    yield* Effect.forkScoped(Effect.ignore(replica.propose(Buffer.from("a request"))))
    // Without the bug, the application would run forever.
    yield* Effect.forkScoped(Effect.never)
  })
)

const node = Sealog.layer({
  directory: process.argv[2]!,
  nodeName: NodeName.make("n1")
}).pipe(Layer.provide([machine, KekProviderNone.layer]))

Sealog.launch(Layer.provideMerge(server, node)).pipe(NodeRuntime.runMain)
