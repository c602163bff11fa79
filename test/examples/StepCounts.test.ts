/** `npm run example -- workflow` reports every repeated step. */
import { expect, it } from "vitest"
import * as StepCounts from "../../examples/workflow/StepCounts.ts"

it("the workflow example's report counts how often each step began and finished, including repeats", () => {
  const run = (step: string) => [`n1 begins ${step}`, `n1 has done ${step}`]
  const kill = (step: string) => [
    `n2 begins ${step}`,
    `n2 is killed in its ${step}, and starts again`
  ]
  const lines = [
    ...kill("payment"),
    ...["payment", "payment", "payment"].flatMap(run),
    ...["pause", "pause", "packing"].flatMap(kill),
    ...["packing", "dispatch"].flatMap(run)
  ]
  expect(StepCounts.report(lines)).toEqual([
    "payment: began 4 times, finished 3 times",
    "packing: began 2 times, finished once",
    "dispatch: began once, finished once",
    "repeated steps: 2 began more than once, 1 finished more than once"
  ])
})
