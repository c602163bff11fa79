/** A cluster finds and repairs damage, and gives no wrong answer meanwhile (SPEC §26). */
import { expect, it } from "vitest"
import { findingsOf } from "../campaign/SimulateThread.ts"
import { failureOf, threadOf } from "../operators/OperatorCampaign.ts"
import { stories } from "./Stories.ts"

it("every story of damage ends with healthy members", async ({ onTestFinished }) => {
  const thread = threadOf(undefined, "damage")
  onTestFinished(() => thread.end())
  const names = Object.keys(stories)
  const findings = await findingsOf([...names.keys()], [thread])
  expect(findings.flatMap((finding) => failureOf(finding, undefined, "damage") ?? [])).toEqual([])
  expect(findings.flatMap(({ reached }) => reached)).toEqual(
    expect.arrayContaining([...names, "rebuilt"])
  )
})
