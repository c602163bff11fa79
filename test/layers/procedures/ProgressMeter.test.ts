/** A long task reports to the caller's meter, and costs nothing without one. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProgressMeter from "../../../src/layers/procedures/ProgressMeter.ts"

const copy = (calls: Array<string>) => {
  const total = Effect.as(
    Effect.sync(() => calls.push("total")),
    9
  )
  return ProgressMeter.count({ unit: "keys" }, total).pipe(
    Effect.map(({ add }) => add(3)),
    Effect.as("copied"),
    ProgressMeter.during("copying")
  )
}

it.effect("a task without a meter does not compute its total", () =>
  Effect.gen(function* () {
    const calls: Array<string> = []
    expect([yield* copy(calls), calls]).toEqual(["copied", []])
  })
)

it.effect("a meter gets the total and the work done, and shows an activity until it ends", () =>
  Effect.gen(function* () {
    const calls: Array<string> = []
    const note = (text: string) => Effect.sync(() => void calls.push(text))
    yield* Effect.provideService(copy(calls), ProgressMeter.ProgressMeter, {
      count: ({ unit }, total = Effect.undefined) =>
        Effect.map(Effect.orDie(total), (all) => ({
          add: (count: number) => calls.push(`${count} of ${all} ${unit}`)
        })),
      wait: (activity) => Effect.acquireRelease(note(activity), () => note("ended"))
    })
    expect(calls).toEqual(["copying", "total", "3 of 9 keys", "ended"])
  })
)
