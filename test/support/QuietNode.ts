/** A lone node in memory, as a program builds it from the public entry point. It logs nothing. */
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { KekProviderNone, MemoryDisk, NodeName, Sealog } from "../../src/index.ts"

export const quietNode = (disk = new MemoryDisk()) =>
  Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1") }).pipe(
    Layer.provide([KekProviderNone.layer, Layer.succeed(References.MinimumLogLevel, "None")])
  )
