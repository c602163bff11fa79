/** The features keep their guarantees when they run together (SPEC §19). */
import { afterAll, expect, it } from "vitest"
import * as Plan from "./Plan.ts"
import { missingOf } from "./StoryCampaign.ts"
import { StoryThread } from "./StoryThread.ts"

const seeds = [232, 54, 6]
const thread = new StoryThread()
afterAll(() => thread.end())

it("a simulation that exceeds its time limit is reported as a violation", async () => {
  expect((await thread.answer(1, 0)).violation).toMatch(/^thread: the run has not ended/)
})

it("simulated clusters of one, three and five nodes keep every invariant, with all features turned on for three nodes", async () => {
  const plans = seeds.map((seed) => Plan.of({ seed, schedule: 0 }, {}))
  expect(plans.map(({ program }) => program.founders)).toEqual([1, 3, 5])
  expect(plans[1]!.on).toEqual(new Set(Plan.switches))
  expect(await thread.reachedBy(...seeds)).toEqual(
    expect.arrayContaining(["purge", "rebuilt", "sweep", "full store", "changesTold", "lockTaken"])
  )
})

it("a simulated cluster with a quota can be encrypted, and also fills its store", async () => {
  const seed = 195
  const { on, program } = Plan.of({ seed, schedule: 0 }, {})
  expect([on, program.founding?.isSealed]).toEqual([new Set(["expiry", "quota"]), false])
  expect(await thread.reachedBy(seed)).toEqual(expect.arrayContaining(["cutover", "full store"]))
})

it("the simulator reports an administrative procedure that completed in none of its runs, but only after 200 seeds or more", () => {
  const reached = new Map([["purge", 1]])
  expect(missingOf({ seeds: 200, parts: ["purge"] }, reached)).toEqual(["compact"])
  expect(missingOf({ seeds: 200 }, reached)).toContain("removeSlot")
  expect(missingOf({ seeds: 199 }, reached)).toEqual([])
})
