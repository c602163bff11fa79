/** The node that `main.ts` starts when it has no cluster: `node node.ts DIRECTORY`. */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { KekProviderNone, Member, NodeName, Sealog } from "../../src/index.ts"

const [directory = "data"] = process.argv.slice(2)

const node = Member.layerKv({ directory, nodeName: NodeName.make("n1") }).pipe(
  Layer.provide(KekProviderNone.layer)
)

Effect.andThen(Console.log("it serves"), Sealog.halted).pipe(
  Effect.provide(node),
  Effect.provideService(References.MinimumLogLevel, "Error"),
  NodeRuntime.runMain
)
