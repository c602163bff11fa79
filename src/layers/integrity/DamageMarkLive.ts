/** Keeps the mark of a damaged state (SPEC §26). */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Mark from "../../domain/integrity/Mark.ts"
import { DamageMark } from "../../services/integrity/DamageMark.ts"

export const layer: Layer.Layer<DamageMark> = Layer.sync(DamageMark, () => {
  let current: Mark.Reason | undefined
  return {
    current: () => current,
    set: (reason) => {
      if (Mark.isGraver(reason, current)) current = reason
    },
    clear: (...reasons) => {
      if (current !== undefined && reasons.includes(current)) current = undefined
    },
    canRebuild: Effect.succeed(false),
    stopToRebuild: Effect.void
  }
})
