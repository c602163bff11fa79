/**
 * Tests the verdict on a run of the model: a single failed check must fail the run. These tests do not run
 * Quint.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Quint from "./Quint.ts"
import * as Verdict from "./Verdict.ts"

const witnesses = [...Verdict.witnessesOfWholeProtocol, "markerTruncated"]
const reached = (count: number, names = witnesses) =>
  new Map(witnesses.map((name) => [name, names.includes(name) ? count : 0]))

const safe: Verdict.Safe = {
  name: "safe",
  verdict: "holds",
  traceCount: 500,
  shortest: 50,
  witnessed: reached(7)
}
const other: Verdict.Safe = { ...safe, name: "safeSecondLine" }
const gap: Verdict.Gap = { name: "Drain", invariant: "I7_noPlainAbove", verdict: "breaks" }
const followed: Verdict.Followed = { name: "safe", traceCount: 100, departureCount: 0 }
const results: Verdict.Results = {
  steps: 50,
  witnesses,
  safes: [safe, other],
  gaps: [gap, { ...gap, name: "NoopGate" }],
  followed: [followed],
  neverOff: []
}

const verdictWith = (change: Partial<Verdict.Results>) =>
  Verdict.verdictOf({ ...results, ...change })
const failed = (lastLine: string) => ({ lastLine, exitCode: 1 })
const allCaught = "safe 1000 traces, gaps 2 of 2 caught"
const halfHeld = "safe 500 traces, gaps 2 of 2 caught"

describe("the check of the cutover's Quint model (`npm run verify -- spec`)", () => {
  it("succeeds if the correct protocol variants keep their invariants and every deliberately broken variant is caught", () => {
    assert.deepStrictEqual(verdictWith({}), { lastLine: allCaught, exitCode: 0 })
  })

  it.each(["holds", "failed"] as const)(
    "fails if Quint finds no violation in a protocol variant that lacks a safety rule: verdict %s",
    (verdict) => {
      assert.deepStrictEqual(
        verdictWith({ gaps: [gap, { ...gap, verdict }] }),
        failed("safe 1000 traces, gaps 1 of 2 caught")
      )
    }
  )

  it.each(["breaks", "failed"] as const)(
    "fails if Quint does not confirm a protocol variant that should be safe: verdict %s",
    (verdict) => {
      assert.deepStrictEqual(
        verdictWith({ safes: [safe, { ...other, verdict }] }),
        failed(halfHeld)
      )
    }
  )

  it.each([
    ["a trace that ended early", { shortest: 49 }],
    ["no trace", { traceCount: 0 }]
  ])("fails if a protocol variant that should be safe was explored too little: %s", (_, change) => {
    assert.deepStrictEqual(
      verdictWith({ safes: [safe, { ...other, ...change }] }),
      failed(halfHeld)
    )
  })

  it("fails if no safe protocol variant reaches a situation that must be covered, such as a truncated cutover marker", () => {
    const witnessed = reached(7, [...Verdict.witnessesOfWholeProtocol])
    const safes = [safe, other].map((variant) => ({ ...variant, witnessed }))
    assert.deepStrictEqual(verdictWith({ safes }), failed(allCaught))
    assert.strictEqual(verdictWith({ safes: [{ ...safe, witnessed }, other] }).exitCode, 0)
  })

  it.each(Verdict.witnessesOfWholeProtocol)(
    "fails if the protocol with all safety rules never reaches the required situation %s, even if another variant does",
    (name) => {
      const witnessed = reached(
        7,
        witnesses.filter((witness) => witness !== name)
      )
      assert.deepStrictEqual(
        verdictWith({ safes: [{ ...safe, witnessed }, other] }),
        failed(allCaught)
      )
    }
  )

  it("fails if the protocol with all safety rules is not among the checked variants", () => {
    assert.deepStrictEqual(verdictWith({ safes: [other] }), failed(halfHeld))
  })

  it("fails if some safety rule is disabled in no protocol variant, or if the implementation diverges from a trace of the model", () => {
    assert.deepStrictEqual(verdictWith({ neverOff: ["Drain"] }), failed(allCaught))
    const withDeparture = [{ ...followed, departureCount: 1 }]
    assert.deepStrictEqual(verdictWith({ followed: withDeparture }), failed(allCaught))
  })

  it.each(["safes", "gaps", "followed"] as const)(
    "fails if one of its lists of results is empty: %s",
    (which) => {
      assert.strictEqual(verdictWith({ [which]: [] }).exitCode, 1)
    }
  )
})

describe("consecutive seeds of `npm run verify -- spec`", () => {
  it("map to Quint seeds so far apart that their runs share no random numbers", () => {
    const drawsMax = 2n ** 31n
    for (const seed of [1n, 2n, 3n]) {
      const [here, next] = [seed, seed + 1n].map((each) => Quint.farApart(String(each)))
      assert.isTrue(next! - here! > drawsMax)
    }
  })
})

describe("Quint's output for a protocol variant that should be safe", () => {
  it("is parsed into a verdict and the number of traces that reached each required situation", () => {
    const text = [
      "[ok] No violation found (39098ms at 13 traces/second).",
      "Trace length statistics: max=51, min=51, average=51.00",
      "markerCommitted was witnessed in 373 trace(s) out of 500 explored (74.60%)",
      "markerTruncated was witnessed in 0 trace(s) out of 500 explored (0.00%)"
    ].join("\n")
    assert.deepStrictEqual(
      Verdict.safeOf("safe", { text, verdict: "holds" }, ["markerCommitted", "markerTruncated"]),
      {
        ...safe,
        witnessed: new Map([
          ["markerCommitted", 373],
          ["markerTruncated", 0]
        ])
      }
    )
  })

  it("counts as a failure if it cannot be parsed", () => {
    const result = Verdict.safeOf("safe", { text: "error", verdict: "failed" }, witnesses)
    assert.isFalse(Verdict.safeCheck(result, 50).isRight)
    assert.deepStrictEqual(result.witnessed, reached(0))
  })
})
