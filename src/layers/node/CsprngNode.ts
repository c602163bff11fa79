/**
 * Random bytes from the operating system, through `node:crypto`.
 *
 * Proof: `test/layers/storage/NodeIdentityFile.test.ts`.
 */
import { randomFillSync } from "node:crypto"
import * as Layer from "effect/Layer"
import { Csprng } from "../../services/node/Csprng.ts"

/** Provides random bytes from the operating system, through `node:crypto`. */
export const layer: Layer.Layer<Csprng> = Layer.succeed(Csprng, {
  bytes: (size) => randomFillSync(Buffer.allocUnsafeSlow(size))
})
