/** The tests of the planted bugs in the story. */
import { afterAll, expect, it } from "vitest"
import type { PlantedFault } from "../operators/PlantedFaults.ts"
import * as Search from "../Search.ts"
import type { Part } from "./Plan.ts"
import { StoryThread } from "./StoryThread.ts"

/** Each bug must cause its violation in some run, and that run must not show it without the bug. */
export function plantedSuite(
  parts: ReadonlyArray<Part>,
  bugs: Readonly<Record<string, PlantedFault>>,
  programs: Omit<Search.Programs, "seed">
): void {
  const sound = new StoryThread({ parts })
  afterAll(() => sound.end())

  it.for(Object.entries(bugs))(
    "the simulator catches the planted bug %s",
    async ([name, { seed = 1, violation }], { onTestFinished }) => {
      const planted = new StoryThread({ parts, bug: name })
      onTestFinished(() => planted.end())
      const run = await Search.find({ ...programs, seed }, async (each) => {
        const { violation: text = "" } = await planted.answer(each)
        if (text.startsWith("thread:")) expect.fail(text)
        return violation.test(text)
      })
      if (run === undefined) expect.fail(`${name} survives`)
      const baseline = await sound.answer(run)
      expect(baseline.violation ?? "", sound.failureOf(baseline)).not.toMatch(violation)
    }
  )
}
