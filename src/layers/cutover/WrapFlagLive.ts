/**
 * The wrap flag as a variable in this process (SPEC §13). It starts unset. The applier sets it from the
 * cutover index when it is built, and nothing can propose before that.
 */
import * as Layer from "effect/Layer"
import { WrapFlag, type WrapFlagCause } from "../../services/cutover/WrapFlag.ts"

function make(): WrapFlag["Service"] {
  let cause: WrapFlagCause | undefined
  return {
    isSet: () => cause !== undefined,
    set: (setBy) => {
      cause ??= setBy
    }
  }
}

export const layer: Layer.Layer<WrapFlag> = Layer.sync(WrapFlag, make)
