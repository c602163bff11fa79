/** What an administrative command reports is true, whatever happens while it runs (SPEC §19). */
import { afterAll, expect, it } from "vitest"
import * as Search from "../Search.ts"
import * as Directed from "./Directed.ts"
import * as Erasure from "./Erasure.ts"
import { failureOf, threadOf } from "./OperatorCampaign.ts"
import { themes } from "./Tasks.ts"

const thread = threadOf()
afterAll(() => thread.end())

/** Asserts that the run violates nothing, and returns what it has reached. */
async function reachedBy(run: number | Search.Run): Promise<ReadonlyArray<string>> {
  const finding = await thread.answer(run)
  expect(failureOf(finding)).toBeUndefined()
  return finding.reached
}

async function expectReached(what: string, programs: Search.Programs): Promise<void> {
  const run = await Search.find(programs, async (each) => (await reachedBy(each)).includes(what))
  expect(run, `no run reaches ${what}`).toBeDefined()
}

it("two operators get true answers under faults", async () => {
  const reached: Array<string> = []
  for (let seed = 1; seed <= 25; seed++) reached.push(...(await reachedBy(seed)))
  // Many procedures are interrupted. Each of these must reach its end in a program of its theme.
  const seeds = {
    encrypt: 1,
    "clean audit": 1,
    changeKek: 47,
    renewKey: 9,
    MemberRemove: 3,
    MemberInvite: 3
  }
  for (const [what, seed] of Object.entries(seeds)) {
    if (!reached.includes(what)) await expectReached(what, { seed, stride: themes.length })
  }
})

it("an operator gets true answers in the directed situations", async () => {
  for (const seed of Directed.seeds) await reachedBy(seed)
})

it("purge and compact keep their claims if the leader dies at any step", async () => {
  for (const [at, step] of Erasure.steps.entries())
    await expectReached(`leader killed at ${step}`, { seed: Erasure.firstSeed + at, seedsMax: 1 })
})
