/** Checks that the demo's report rejects every deviation, and that its clients count every error. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Report from "../../scripts/demo/Report.ts"
import * as Writers from "../../scripts/demo/Writers.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"

const nothing: Report.InClear = {
  ...{ entries: 0, values: 0, results: 0, names: 0 },
  ...{ hasControl: false, hasName: false }
}
const inClear = (
  before: Partial<Report.InClear>,
  after: Partial<Report.InClear> = {}
): ReadonlyArray<Report.NodeInClear> => [
  {
    nodeName: "n1",
    before: { ...nothing, values: 9, names: 9, hasControl: true, hasName: true, ...before },
    after: { ...nothing, ...after }
  }
]

const validReport: Report.Report = {
  ...{ phase: 2, cutoverIndex: 300, nodes: 3, leaderChanges: 2 },
  ...{ acknowledged: 3_000, acknowledgedBeforeCutover: 1_500, acknowledgedAfterCutover: 1_400 },
  ...{ acknowledgedDuringCutover: 100, clientErrors: 0, refused: 0, unanswered: 0 },
  ...{ lost: 0, wrong: 0, twice: 0, misplacedEntries: 0, statesEqual: true },
  ...{
    barrierClosedMillis: 9,
    pauseMillisMax: 900,
    pauseBeganAtMillis: 9_000,
    elapsedMillis: 40_000
  },
  ...{ controlFound: true, canaryInLog: false, canaryInState: false },
  ...{ wasAlreadyActiveOnRetry: true, wrongKekRefused: true, learnerCaughtUp: true },
  ...{ dryRunAccepted: true, inClear: inClear({}), isControlReadable: true, nameFoundOn: ["n1"] }
}

const deviations: ReadonlyArray<Partial<Report.Report>> = [
  { phase: 1 },
  { nodes: 2 },
  { leaderChanges: 0 },
  { acknowledged: 1_999 },
  { acknowledgedBeforeCutover: 499 },
  { acknowledgedAfterCutover: 499 },
  { clientErrors: 1 },
  { lost: 1 },
  { wrong: 1 },
  { twice: 1 },
  { misplacedEntries: 1 },
  { statesEqual: false },
  { controlFound: false },
  { canaryInLog: true },
  { canaryInState: true },
  { wasAlreadyActiveOnRetry: false },
  { dryRunAccepted: false },
  { wrongKekRefused: false },
  { learnerCaughtUp: false },
  { isControlReadable: false },
  { inClear: inClear({ values: 0 }) },
  { inClear: inClear({ hasControl: false }) },
  { nameFoundOn: [] },
  { inClear: inClear({}, { names: 1 }) },
  { inClear: inClear({}, { hasName: true }) },
  { inClear: inClear({}, { values: 1 }) },
  { inClear: inClear({}, { values: Number.NaN }) },
  { inClear: inClear({}, { results: 1 }) },
  { inClear: inClear({}, { entries: 1 }) },
  { inClear: inClear({}, { hasControl: true }) }
]

describe("the check of the report of `npm run demo`", () => {
  it("finds no problem in the report of a correct run", () => {
    assert.deepStrictEqual(Report.shortcomings(validReport), [])
  })

  it.each(deviations)("finds one problem in a report with the wrong value %j", (deviation) => {
    assert.lengthOf(Report.shortcomings({ ...validReport, ...deviation }), 1)
  })
})

describe("the writing clients of `npm run demo`", () => {
  it.live("count each failure, such as an unreachable node, as a client error", () =>
    Effect.gen(function* () {
      const [port] = (yield* keptPorts(1)) as [number]
      const ledger = new Writers.Ledger()
      yield* Writers.run([{ host: "127.0.0.1", port }], 3, ledger)
      assert.deepStrictEqual([...ledger.errors], [["EndpointUnreachable", 3]])
      assert.strictEqual(ledger.clientErrors, 3)
      ledger.fail("WriteOutcomeUnknown")
      assert.deepStrictEqual([ledger.clientErrors, ledger.unanswered], [4, 1])
    })
  )
})
