/** What the page of `sealog ui` says, given what it knows. */
import { describe, expect, it } from "vitest"
import type { ClusterView } from "../../../src/layers/http/ClusterView.ts"
import * as UiState from "../../../src/layers/http/UiState.ts"
import { steps } from "../../../src/layers/procedures/EncryptEverything.ts"
import { member, viewOf } from "../../support/PageReadings.ts"

const advice = { isUrgent: true, what: "unfinished", do: "enable", isOfEncryption: true } as const
/** A cluster that has completed this many steps. */
const viewAfter = (count: number): ClusterView =>
  viewOf({
    phase: count >= 3 ? 2 : Math.min(count, 1),
    completedSteps: steps.slice(0, count),
    ...(count > 0 && count < 5 && { isUnfinished: true, attention: [advice] })
  })
/** A run that began on a plaintext cluster, and has ended after `doneCount` steps. */
const ended = (doneCount: number): UiState.Run => ({
  ...{ kind: "encryption", missingSteps: steps, atMillis: 0 },
  steps: steps
    .slice(0, doneCount + 1)
    .map((name, at) => ({ name, state: at < doneCount ? "done" : "failed" })),
  result: {
    isClean: doneCount === steps.length,
    ...(doneCount < 5 && { isAborted: true }),
    text: "the verdict",
    notes: []
  }
})
const pageOf = (view: ClusterView, more: Partial<UiState.Knowledge> = {}) => {
  const state = UiState.of({ view, mayAdminister: true, ...more })
  return { ...state, rows: state.steps.map(({ text }) => text).join(", ") }
}

describe("the state of the web page", () => {
  it("has no verdict without an audit", () => {
    expect(pageOf(viewAfter(5))).toMatchObject({
      headline: "All is well",
      verdict: undefined,
      rows: "done, done, done, done, done, optional"
    })
  })

  it("offers an administrator the audit in every phase, and a lower role no button", () => {
    for (const count of [0, 1, 3, 4, 5]) {
      expect(pageOf(viewAfter(count)).buttons).toContain("audit")
      expect(pageOf(viewAfter(count), { mayAdminister: false }).buttons).toEqual([])
    }
  })

  it("needs action after a failed audit, even if the cluster reports itself as encrypted", () => {
    expect(pageOf(viewAfter(5), { run: ended(5) })).toMatchObject({
      headline: "Action needed",
      verdict: { isClean: false },
      rows: "done, done, done, done, done, failed",
      buttons: ["audit"]
    })
  })

  it("shows a clean verdict only while no step is left", () => {
    expect(pageOf(viewAfter(5), { run: ended(6) }).verdict).toMatchObject({ isClean: true })
    for (const count of [0, 4])
      expect(pageOf(viewAfter(count), { run: ended(6) }).verdict).toBeUndefined()
  })

  it("shows a failure until the cluster gets further than the run", () => {
    expect(pageOf(viewAfter(1), { run: ended(1) }).rows).toMatch(/^done, failed, not done/)
    expect(pageOf(viewAfter(3), { run: ended(1) })).toMatchObject({
      verdict: undefined,
      rows: "done, done, done, not done, not done, not done"
    })
    const audit = { ...ended(5), steps: [{ name: "audit", state: "failed" }] } as const
    expect(pageOf(viewAfter(5), { run: audit }).headline).toBe("All is well")
  })

  it("says `Encrypting` only while a member works, and never hides another urgent problem", () => {
    const progress = { step: "scrub", isWorking: true, detail: "3 of about 9" } as const
    expect(pageOf(viewAfter(4), { progress })).toMatchObject({
      headline: "Encrypting, step 5 of 6: Seal them and scrub old files, one member at a time",
      rows: "done, done, done, done, running: 3 of about 9, waiting",
      attention: [],
      buttons: ["audit"]
    })
    const attention = [advice, { isUrgent: true, what: "damage", do: "repair" }]
    expect(pageOf({ ...viewAfter(4), attention }, { progress }).headline).toBe("Action needed")
    expect(pageOf(viewAfter(1), { progress: { step: "dryRun", isWorking: false } })).toMatchObject({
      headline: "Partly encrypted",
      attention: [{ do: "enable" }],
      buttons: ["encrypt", "sealLog", "audit"]
    })
    expect(pageOf(viewAfter(3))).toMatchObject({
      headline: "Action needed",
      buttons: ["encrypt", "audit"]
    })
  })

  it("offers only the audit without a majority, which no learner can make up", () => {
    const away = { isReachable: false }
    const nodes = [
      member("n1"),
      member("n2", away),
      member("n3", away),
      member("n4", { votes: false })
    ]
    for (const count of [0, 1, 3]) {
      expect(pageOf({ ...viewAfter(count), nodes }).buttons).toEqual(["audit"])
      expect(pageOf({ ...viewAfter(count), nodes: nodes.with(1, member("n2")) }).buttons).toContain(
        "encrypt"
      )
    }
  })

  it("advises no command of the encryption without a majority", () => {
    const plaintext = { isUrgent: false, what: "Plaintext", do: "run: enable", hasButton: true }
    const nodes = [member("n1"), member("n2", { isReachable: false })]
    const { attention } = pageOf({ ...viewAfter(0), nodes, attention: [plaintext] })
    expect(attention).toMatchObject([{ do: "wait until a majority of the voters answers" }])
  })

  it("names the button that follows a run, and only one that it offers", () => {
    const noteOf = (view: ClusterView, run: UiState.Run) =>
      pageOf(view, { run }).verdict?.notes.join()
    const audit = { ...ended(5), kind: "audit", missingSteps: [] } as const
    const aborted = { ...audit, result: { ...audit.result!, isAborted: true } } as const
    expect(noteOf(viewAfter(1), ended(1))).toMatch(/^Fix the cause.*“Encrypt everything…”/)
    expect(noteOf(viewAfter(3), audit)).toMatch(/^Press “Encrypt everything…”/)
    expect(noteOf(viewAfter(3), aborted)).toMatch(/“Audit every member…”/)
    expect(noteOf(viewAfter(5), ended(5))).toMatch(/“Audit every member…”/)
    expect(pageOf(viewAfter(5), { run: audit }).attention[0]?.do).toMatch(/“Audit every member…”/)
    expect(noteOf(viewAfter(5), ended(6))).toBe("")
    const nodes = [member("n1"), member("n2", { isReachable: false })]
    expect(noteOf({ ...viewAfter(1), nodes }, ended(1))).not.toContain("“")
  })

  it("says why a step is unknown", () => {
    const nodes = [member("n1"), member("n2", { isReachable: false })]
    const view = viewOf({ completedSteps: steps.slice(0, 4), nodes })
    expect(pageOf(view).rows).toContain("unknown: no answer from n2")
  })

  it("has no verdict and no button after a failed poll", () => {
    expect(
      pageOf(viewAfter(5), { run: ended(6), failure: { message: "start them" } })
    ).toMatchObject({
      headline: "No answer",
      attention: [{ isUrgent: true, do: "start them" }],
      ...{ verdict: undefined, steps: [], buttons: [], mayAdminister: false }
    })
  })
})
