/**
 * A node with two custom parts:
 * `npm run example -- own-parts`.
 *
 * Its data keys come from the program's own key service, and its barrier records each step of a cutover.
 * The other two parts are the defaults.
 */
import { randomBytes } from "node:crypto"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { NodeWithParts, SidecarLive, WrapFlagLive } from "../../src/extend.ts"
import { MemoryDisk, NodeName } from "../../src/index.ts"
import { program } from "./Program.ts"
import * as Vault from "./Vault.ts"
import * as VaultKeystore from "./VaultKeystore.ts"
import * as WatchedBarrier from "./WatchedBarrier.ts"

const steps: Array<WatchedBarrier.Step> = []
const parts = Layer.mergeAll(
  Layer.provide(VaultKeystore.layer, Vault.inMemory(randomBytes(32))),
  WatchedBarrier.layer(steps),
  SidecarLive.layer,
  WrapFlagLive.layer
)
const node = NodeWithParts.layerKvMemory({
  disk: new MemoryDisk(),
  nodeName: NodeName.make("n1")
}).pipe(Layer.provide(parts))

Effect.gen(function* () {
  const { cutoverIndex, writeCount } = yield* program
  yield* Console.log(`every entry above ${cutoverIndex} is sealed; ${writeCount} writes, none lost`)
  for (const { inflightCount, step } of steps) {
    if (step === "letIn" || step === "refused") continue
    yield* Console.log(`the barrier has ${step}, with ${inflightCount} writes on their way`)
  }
}).pipe(
  Effect.provide(node),
  Effect.provideService(References.MinimumLogLevel, "Warn"),
  NodeRuntime.runMain
)
