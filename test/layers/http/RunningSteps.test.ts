/** Whether the page shows an unfinished step as running or as stopped. */
import { expect, it } from "vitest"
import type { Finding } from "../../../src/domain/server/api/Health.ts"
import { idleMillisMax } from "../../../src/layers/http/EncryptionProgress.ts"
import { RunningSteps } from "../../../src/layers/http/RunningSteps.ts"

const idle: Finding = { kind: "unfinished", text: "", remedy: "resume", isUrgent: true }
const working: Finding = { ...idle, isRunning: true }

/** Two pauses between polls make up the time after which a step counts as stopped. */
const statesOf = (...polls: ReadonlyArray<ReadonlyArray<Finding>>) => {
  const steps = new RunningSteps()
  return polls.map(
    (findings, at) => steps.observe(findings, (at * idleMillisMax) / 2)[0]?.isRunning
  )
}

it("the web page still shows an unfinished procedure step as running after a short time without activity, but not after a long time", () => {
  expect(statesOf([working], [idle], [idle], [working])).toEqual([true, true, false, true])
})

it("the web page shows a procedure step that has had no activity as running only for a short time after the step appears", () => {
  expect(statesOf([idle], [], [idle], [idle], [idle])).toEqual([
    false,
    undefined,
    true,
    true,
    false
  ])
})

it("the web page shows an inactive procedure step as stopped even while another step is active", () => {
  const findings = [idle, { ...working, remedy: "promote" }]
  expect(statesOf(findings, findings)).toEqual([false, false])
})
