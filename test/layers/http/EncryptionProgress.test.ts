/** Whether the page takes an encryption for running or for stopped. */
import { expect, it } from "vitest"
import { idleMillisMax, type Poll, Tracker } from "../../../src/layers/http/EncryptionProgress.ts"
import { steps } from "../../../src/layers/procedures/EncryptEverything.ts"

/** Two members that have completed `stepCount` steps. `status` is that of n2. */
const poll = (stepCount: number, status: Record<string, unknown> = {}) => {
  const phase = stepCount >= 3 ? 2 : Math.min(stepCount, 1)
  return {
    members: [{}, {}],
    statuses: [
      { nodeName: "n1", phase },
      { nodeName: "n2", phase, ...status }
    ],
    completedSteps: steps.slice(0, stepCount),
    isUnfinished: stepCount > 0 && stepCount < 5
  } as unknown as Poll
}
const pass = { seenCount: 2_000, rowCount: 50_000 }
const first = (seen: Poll) => new Tracker().observe(seen, 0)

it("while a cluster is being encrypted, the web page's progress names the current step, and whether that step is working or about to start", () => {
  const tracker = new Tracker()
  const polls = [
    ...[poll(0), poll(1), poll(3), poll(4)],
    ...[poll(4, { scrub: pass }), poll(4), poll(4, { scrubWaitsFor: "readers" })],
    ...[poll(5, { audit: pass }), poll(5)]
  ]
  expect(polls.map((each, at) => tracker.observe(each, at * (idleMillisMax - 1)))).toEqual([
    undefined,
    { step: "dryRun", isWorking: false },
    { step: "rewrite", isWorking: false },
    { step: "scrub", isWorking: false },
    { step: "scrub", isWorking: true, detail: "n2, 2,000 of about 50,000" },
    { step: "scrub", isWorking: false },
    { step: "scrub", isWorking: true, detail: "n2" },
    { step: "audit", isWorking: true },
    undefined
  ])
})

it("the web page shows an encryption as stopped after `idleMillisMax` without activity, and a poll with missing data does not restart that timer", () => {
  const tracker = new Tracker()
  tracker.observe(poll(4, { scrub: pass }), 0)
  tracker.observe({ ...poll(4), completedSteps: [] }, 1)
  expect(tracker.observe(poll(4), idleMillisMax - 1)).toMatchObject({ step: "scrub" })
  expect(tracker.observe(poll(4), idleMillisMax)).toBeUndefined()
})

it("the web page shows an unfinished encryption as stopped at once if it never saw it running, or a member does not answer", () => {
  expect(first(poll(4))).toBeUndefined()
  const tracker = new Tracker()
  expect(tracker.observe(poll(4, { scrub: pass }), 0)).toBeDefined()
  expect(tracker.observe({ ...poll(4), statuses: poll(4).statuses.slice(1) }, 2)).toBeUndefined()
})

it("the web page detects from the members' statuses that an encryption has started, even before any step is listed as complete", () => {
  const tracker = new Tracker()
  tracker.observe(poll(0), 0)
  expect(tracker.observe({ ...poll(1), completedSteps: [] }, 1)).toBeDefined()
})

it("the web page keeps showing the scrub as the current step while the members still report the encryption as unfinished", () => {
  const tracker = new Tracker()
  tracker.observe(poll(4), 0)
  expect(tracker.observe({ ...poll(5), isUnfinished: true }, 1)).toMatchObject({ step: "scrub" })
})

it("the web page does not show a scrub or audit that runs on its own as progress in encrypting the whole cluster", () => {
  expect(first({ ...poll(4, { scrub: pass }), isUnfinished: false })).toBeUndefined()
  expect(first(poll(3, { scrub: pass }))).toBeUndefined()
  expect(first(poll(4, { audit: pass }))).toBeUndefined()
})
