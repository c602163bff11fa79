/** What an administrative command reports is true, whatever happens while it runs (SPEC §19). */
import { afterAll, expect, it } from "vitest"
import * as Search from "../Search.ts"
import { StoryThread } from "../story/StoryThread.ts"
import * as Directed from "./Directed.ts"
import * as Erasure from "./Erasure.ts"
import { themes } from "./Tasks.ts"

const operators = new StoryThread({ parts: ["operators"] })
const purges = new StoryThread({ parts: ["operators", "purge"] })
afterAll(() => operators.end())
afterAll(() => purges.end())

async function expectReached(
  thread: StoryThread,
  what: string,
  programs: Search.Programs
): Promise<void> {
  const run = await Search.find(programs, async (each) =>
    (await thread.reachedBy(each)).includes(what)
  )
  expect(run, `no run reaches ${what}`).toBeDefined()
}

it("the administrative procedures of two simulated operators report correct results under faults", async () => {
  const reached: Array<string> = []
  for (let seed = 1; seed <= 25; seed++) reached.push(...(await operators.reachedBy(seed)))
  // Many procedures are interrupted. Each of these must reach its end in a program of its theme.
  const seeds = {
    encrypt: 1,
    "clean audit": 1,
    changeKek: 47,
    removeSlot: 2,
    renewKey: 9,
    MemberRemove: 3,
    MemberInvite: 3
  }
  for (const [what, seed] of Object.entries(seeds)) {
    if (!reached.includes(what))
      await expectReached(operators, what, { seed, stride: themes.length })
  }
})

it("administrative procedures report correct results in each hand-written fault scenario", async () => {
  for (const seed of Directed.seeds) await operators.reachedBy(seed)
})

it("a simulated purge or compaction removes the data that it reports as removed, even if the leader is killed at any step", async () => {
  for (const [at, step] of Erasure.steps.entries())
    await expectReached(purges, `leader killed at ${step}`, { seed: at, seedsMax: 1 })
})
