/**
 * Wraps the default barrier and records each of its steps. This is useful in a test, or for an operator who
 * wants to know how long writes waited and why.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { QuiescenceBarrier, QuiescenceBarrierLive } from "../../src/extend.ts"

/** `inflightCount` is the number of writes that were admitted but not yet applied at this step. */
export interface Step {
  readonly step: "closed" | "drained" | "opened" | "letIn" | "refused"
  readonly inflightCount: number
}

/** Wraps the barrier that is provided to this layer, and appends its steps to `steps`. */
export const watching = (steps: Array<Step>) =>
  Layer.effect(
    QuiescenceBarrier,
    Effect.map(QuiescenceBarrier, (barrier) => {
      const note = (step: Step["step"]) => {
        steps.push({ step, inflightCount: barrier.state().inflightCount })
      }
      return QuiescenceBarrier.of({
        ...barrier,
        letIn: (proposal) => {
          const isLetIn = barrier.letIn(proposal)
          if (proposal.source === "user") note(isLetIn ? "letIn" : "refused")
          return isLetIn
        },
        close: () => {
          note("closed")
          barrier.close()
        },
        drained: Effect.tap(barrier.drained, () => Effect.sync(() => note("drained"))),
        open: () => {
          // Record this first, because waiting writes are admitted during `open()`.
          note("opened")
          barrier.open()
        }
      })
    })
  )

export const layer = (steps: Array<Step>): Layer.Layer<QuiescenceBarrier> =>
  Layer.provide(watching(steps), QuiescenceBarrierLive.layer)
