/** What an administrative command reports is true, whatever happens while it runs (SPEC §19). */
import { expect, it } from "vitest"
import { findingsOf } from "../campaign/SimulateThread.ts"
import * as Erasure from "./Erasure.ts"
import { failureOf, threadOf } from "./OperatorCampaign.ts"

it("two operators get true answers under faults", async ({ onTestFinished }) => {
  const thread = threadOf()
  onTestFinished(() => thread.end())
  const findings = await findingsOf(
    // Most changes of the KEK are interrupted. With the last seed, one reaches its end.
    [...Array.from({ length: 25 }, (_, at) => at + 1), 47],
    [thread]
  )
  expect(findings.flatMap((finding) => failureOf(finding) ?? [])).toEqual([])
  expect(findings.flatMap(({ reached }) => reached)).toEqual(
    expect.arrayContaining([
      "encrypt",
      "clean audit",
      "changeKek",
      "renewKey",
      "MemberRemove",
      "MemberInvite"
    ])
  )
})

it("purge and compact keep their claims if the leader dies at any step", async ({
  onTestFinished
}) => {
  const thread = threadOf()
  onTestFinished(() => thread.end())
  const findings = await findingsOf(
    Erasure.steps.map((_, at) => Erasure.firstSeed + at),
    [thread]
  )
  expect(findings.flatMap((finding) => failureOf(finding) ?? [])).toEqual([])
  expect(findings.flatMap(({ reached }) => reached)).toEqual(
    expect.arrayContaining(Erasure.steps.map((step) => `leader killed at ${step}`))
  )
})
