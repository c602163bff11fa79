/** An order workflow with five steps. Two of them wait: one for a timer, and one for an approval. */
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Activity from "effect/workflow/Activity"
import * as DurableClock from "effect/workflow/DurableClock"
import * as DurableDeferred from "effect/workflow/DurableDeferred"
import * as Workflow from "effect/workflow/Workflow"

export const Order = Workflow.make("Order", {
  payload: { id: Schema.String },
  success: Schema.String,
  idempotencyKey: ({ id }) => id
})

/** The approver completes this from outside the workflow. */
export const Approval = DurableDeferred.make("Approval", { success: Schema.String })

/** `process` names this process in the printed progress lines. */
export const layer = (process: string) =>
  Order.toLayer(
    Effect.fnUntraced(function* ({ id }) {
      const logStart = (step: string) => Console.log(`${process} begins ${step}`)
      const step = (name: string) =>
        Activity.make({
          name,
          success: Schema.String,
          execute: Effect.gen(function* () {
            yield* logStart(name)
            yield* Effect.sleep("300 millis")
            yield* Console.log(`${process} has done ${name}`)
            return `${name} of ${id}`
          })
        })
      const payment = yield* step("payment")
      yield* logStart("pause")
      yield* DurableClock.sleep({ name: "pause", duration: "1 second", inMemoryThreshold: 0 })
      const packing = yield* step("packing")
      yield* logStart("approval")
      const approver = yield* DurableDeferred.await(Approval)
      const dispatch = yield* step("dispatch")
      return `${payment}, ${packing}, approved by ${approver}, ${dispatch}`
    })
  )
