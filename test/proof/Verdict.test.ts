/** A claim holds only if its command did work, found nothing, and its judge found the planted bug. */
import { describe, expect, it } from "vitest"
import type { Claim } from "./Claims.ts"
import * as Table from "./Table.ts"
import * as Verdict from "./Verdict.ts"

const claim: Claim = {
  ...{ name: "keeps", claim: "It keeps writes", method: "It is tried.", isSeeded: true },
  lineOf: (seed) => ["demo", "--seed", `${seed}`],
  work: ["episodes"],
  faults: ["violations"],
  control: { bug: "a lost write", line: ["demo", "--planted"], finding: /write 7 is lost/ },
  needs: { what: "a tracer", probe: ["true"] }
}

const run = (summary: string, more: Partial<Verdict.Run> = {}): Verdict.Run => ({
  ...{ line: ["demo", "--in", "my folder"], code: 0, summary, output: summary, logFile: "try.log" },
  ...more
})
const good = run("episodes 3, violations 0")
const found = run("write 7 is lost", { code: 1, line: ["demo", "--planted"] })
const evidence = (more: Partial<Verdict.Evidence> = {}): Verdict.Evidence => ({
  ...{ claim, runs: [good], control: found, isPossible: true },
  ...more
})

describe("a guarantee that `npm run proof` checks", () => {
  it("is reported to hold if every run of its check passes, with the runs' counts added up", () => {
    expect(Verdict.of(evidence({ runs: [good, good] }))).toMatchObject({
      status: "holds",
      details: ["episodes 6, violations 0", "planted and found: a lost write"]
    })
  })

  it.each([
    ["a violation, whatever the exit code", run("episodes 3, violations 1")],
    ["a bad exit code, whatever the counts", run(good.summary, { code: 1 })],
    ["no exit code because it was stopped", run(good.summary, { code: undefined })],
    ["done no work", run("episodes 0, violations 0")],
    ["no count of violations", run("episodes 3")],
    ["a count of violations under another name", run("episodes 3, other violations 0")]
  ])("is reported as failed, with the run to repeat, if one run of its check has %s", (_, bad) => {
    const verdict = Verdict.of(evidence({ runs: [good, bad, good] }))
    expect(verdict).toMatchObject({ status: "FAILED", repeat: [bad] })
  })

  it("is reported with the coverage that its check printed, such as the number of kills, and fails if that is zero", () => {
    const covering = { ...claim, coverage: /kills [1-9]/ }
    const verdictOf = (output: string) =>
      Verdict.of(evidence({ claim: covering, runs: [{ ...good, output }] }))
    expect(verdictOf("kills 2").details).toContain("kills 2")
    expect(verdictOf("kills 0").status).toBe("FAILED")
  })

  it.each([
    ["passes", good],
    ["fails for another reason", run("cannot start", { code: 1 })],
    ["was stopped", { ...found, code: undefined }],
    ["did not run", undefined]
  ])(
    "is reported as failed if the control run, which must detect a planted bug, %s",
    (_, control) => {
      expect(Verdict.of(evidence({ control })).status).toBe("FAILED")
    }
  )
})

it("`npm run proof` exits with 1 if a check failed, and otherwise with 2 if a check could not run", () => {
  const [holds, failed, untried] = [{}, { control: good }, { isPossible: false }].map((more) =>
    Verdict.of(evidence(more))
  ) as [Verdict.Verdict, Verdict.Verdict, Verdict.Verdict]
  expect(untried).toMatchObject({ status: "NOT TRIED", details: ["needs a tracer"] })
  const codes = [[holds], [holds, untried, failed], [holds, untried], []].map(Verdict.exitCodeOf)
  expect(codes).toEqual([0, 1, 2, 2])
})

it("`npm run proof` prints a table with each claim, its result and the commands to repeat it, followed by the totals", () => {
  const lines = Table.text([evidence(), evidence({ control: good })]).split("\n")
  expect(lines[2]).toMatch(/^It keeps writes +│ It is tried\. +│ holds$/)
  expect(lines).toContain("  repeat: npm run -s demo -- --in 'my folder'")
  expect(lines).toContain("  repeat: npm run -s demo -- --planted")
  expect(lines.at(-1)).toBe("claims 2, hold 1, failed 1, not tried 0")
})
