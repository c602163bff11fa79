/**
 * Provides the sidecar: the encryption state that the applier holds in memory. Each read goes to the applier.
 *
 * Call `follow` exactly once to attach the applier. Do not read the sidecar before that call.
 * Proof: `test/layers/node/NodeParts.test.ts`.
 */
import * as Layer from "effect/Layer"
import { invariant } from "../../../domain/Invariant.ts"
import { type AppliedEncryption, Sidecar } from "../../../services/replication/Sidecar.ts"

function make(): Sidecar["Service"] {
  let applier: AppliedEncryption | undefined
  const applied = (): AppliedEncryption => {
    invariant(applier !== undefined, "the sidecar is read only after the applier is attached")
    return applier
  }
  return {
    follow: (source) => {
      invariant(applier === undefined, "a sidecar follows one applier")
      applier = source
    },
    state: () => applied().sidecar,
    registry: () => applied().registry
  }
}

/** Provides the sidecar that a node uses by default. Do not read it before its node has started. */
export const layer: Layer.Layer<Sidecar> = Layer.sync(Sidecar, make)
