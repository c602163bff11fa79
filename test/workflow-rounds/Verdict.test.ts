/** The judge of the workflow rounds notices each kind of violation. */
import { expect, it } from "@effect/vitest"
import { type Event, stepNames } from "./Journal.ts"
import * as Verdict from "./Verdict.ts"

const results = stepNames.map((name) => `o1/${name}#1`)
const ordered: Event = { _tag: "Ordered", order: "o1" }
const stored = results.map((result): Event => ({ _tag: "Stored", result }))
const answered = { _tag: "Answered", runner: "r1", order: "o1", results } as const
const reached: Event = { _tag: "Reached", runner: "r1", step: "o1/payment" }
const began: Event = { _tag: "Began", runner: "r1", step: "o1/payment" }
const judge = (...events: ReadonlyArray<Event>) =>
  Verdict.violationsOf(Verdict.of([ordered, ...events]))

it("the workflow checker accepts a repeated step if the runner reached the step before its result was stored", () => {
  const events = [reached, began, reached, began, reached, ...stored, began, answered]
  expect(judge(...events)).toEqual([])
  expect(Verdict.of(events)).toMatchObject({ storedCount: 4, retriedCount: 1, overtakenCount: 1 })
})

it("the workflow checker reports a step that runs again after its result was stored", () => {
  const violations = ["repeated: o1/payment at r1"]
  expect(judge(...stored, reached, began, answered)).toEqual(violations)
  expect(judge(reached, began, ...stored, began, answered)).toEqual(violations)
})

it("the workflow checker reports a step whose result was never stored, and a workflow that never returned a result", () => {
  expect(judge(...stored.slice(1))).toEqual(["lost: o1", "lost: o1/payment"])
})

it("the workflow checker reports a step's result that is overwritten, or used without being stored", () => {
  const result = "o1/payment#2"
  for (const _tag of ["Stored", "Received"] as const) {
    expect(judge(...stored, { _tag, runner: "r1", result }, answered)).toEqual([`wrong: ${result}`])
  }
  expect(judge(...stored, { ...answered, results: results.with(0, result) })).toEqual([
    "wrong: o1 at r1"
  ])
})

it("the workflow checker accepts an interrupted workflow call only if a runner stopped while that workflow was running", () => {
  const interrupted: Event = { _tag: "Interrupted", runner: "r1", order: "o1" }
  const events = [...stored, interrupted, answered]
  expect(judge(...events)).toEqual(["interrupted: o1 at r1"])
  expect(Verdict.violationsOf(Verdict.of([ordered, ...events], ["o1"]))).toEqual([])
})
