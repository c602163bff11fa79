/**
 * The encryption state that the applier has in memory, which is asked anew at each reading.
 *
 * What must never happen: a reading before there is a state, or of two appliers.
 * Proof: `test/layers/node/NodeParts.test.ts`.
 */
import * as Layer from "effect/Layer"
import { invariant } from "../../domain/Invariant.ts"
import { type AppliedEncryption, Sidecar } from "../../services/engine/Sidecar.ts"

function make(): Sidecar["Service"] {
  let followed: AppliedEncryption | undefined
  const applied = (): AppliedEncryption => {
    invariant(followed !== undefined, "the sidecar is read once the applier is there")
    return followed
  }
  return {
    follow: (source) => {
      invariant(followed === undefined, "a sidecar follows one applier")
      followed = source
    },
    state: () => applied().sidecar,
    registry: () => applied().registry
  }
}

export const layer: Layer.Layer<Sidecar> = Layer.sync(Sidecar, make)
