/** Under wrong clocks, no key goes early, and no call sees an overdue key (SPEC §28). */
import { expect, it } from "vitest"
import { findingsOf } from "../campaign/SimulateThread.ts"
import { failureOf, threadOf } from "../operators/OperatorCampaign.ts"

it("keys expire on time under wrong clocks and other faults", async ({ onTestFinished }) => {
  const thread = threadOf(undefined, "expiry")
  onTestFinished(() => thread.end())
  const findings = await findingsOf([6], [thread])
  expect(findings.flatMap((finding) => failureOf(finding, undefined, "expiry") ?? [])).toEqual([])
  expect(findings.flatMap(({ reached }) => reached)).toEqual(
    expect.arrayContaining(["sweep", "absent beside a backlog", "rewrite", "rebuilt"])
  )
})
