/**
 * Keeps the wrap flag in a variable (SPEC §13). The flag starts unset. Once it is set, the node encrypts new
 * log entries. If the node starts after the cutover, the applier's constructor sets the flag before anything
 * can be proposed.
 *
 * Proof: `test/layers/encryption/cutover/CutoverHeld.test.ts`.
 */
import * as Layer from "effect/Layer"
import { WrapFlag } from "../../../services/encryption/WrapFlag.ts"

function make(): WrapFlag["Service"] {
  let isSet = false
  return {
    isSet: () => isSet,
    set: () => {
      isSet = true
    }
  }
}

/**
 * Provides the wrap flag that a node uses by default. The flag starts unset. Each node needs its own flag.
 */
export const layer: Layer.Layer<WrapFlag> = Layer.sync(WrapFlag, make)
