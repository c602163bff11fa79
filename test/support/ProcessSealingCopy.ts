/** A test program that starts a node, which then ends its encryption. The test kills it with a signal. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NodeName, Sealog } from "../../src/index.ts"
import { kek } from "./MemoryNode.ts"

const node = Sealog.layerKv({ directory: process.argv[2]!, nodeName: NodeName.make("n1") })
await Effect.runPromise(Effect.provide(Effect.void, Layer.provide(node, kek())))
process.stdout.write("written anew\n")
