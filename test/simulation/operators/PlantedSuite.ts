/** The tests of the planted bugs in runs with operators, damage or expiry. */
import { afterAll, expect, it } from "vitest"
import * as Search from "../Search.ts"
import { failureOf, type Mode, plantedIn, threadOf } from "./OperatorCampaign.ts"

/** Each bug must cause its violation in some run, and that run must not show it without the bug. */
export function plantedSuite(mode: Mode, programs: Omit<Search.Programs, "seed">): void {
  const sound = threadOf(undefined, mode)
  afterAll(() => sound.end())

  it.for(Object.entries(plantedIn[mode]))(
    "%s is found",
    async ([name, { seed = 1, violation }], { onTestFinished }) => {
      const planted = threadOf(name, mode)
      onTestFinished(() => planted.end())
      const run = await Search.find({ ...programs, seed }, async (each) =>
        violation.test((await planted.answer(each)).violation ?? "")
      )
      if (run === undefined) expect.fail(`${name} survives`)
      const baseline = await sound.answer(run)
      expect(baseline.violation ?? "", failureOf(baseline, undefined, mode)).not.toMatch(violation)
    }
  )
}
