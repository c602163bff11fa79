/**
 * With the append guard on, a broken rule of the second line of defence does not affect safety. It costs only
 * the availability listed here: rejected appends and, in some cases, a stalled cluster (SPEC §10).
 *
 * `PlantedBugs.test.ts` shows that each of these bugs is unsafe without the guard.
 */

import { describe, expect, it } from "vitest"
import { AppendGuard } from "../../src/domain/replication/engine/AppendGuard.ts"
import * as Catching from "./Catching.ts"
import type { Planted } from "./Planted.ts"
import * as PlantedCutoverBugs from "./PlantedCutoverBugs.ts"
import { rotationRacesLastMarker } from "./PlantedPrograms.ts"
import { both, type Method, patched } from "./PlantedServices.ts"
import * as Search from "./Search.ts"
import { simulate } from "./Simulation.ts"

const nodes = 3

interface Cost {
  /** The minimum number of rejected appends in a run that shows the cost. */
  readonly refused: number
  /** Whether the cluster stalls. If false, it must make progress in every run. */
  readonly standsStill: boolean
  /** Replaces the narrowing of the bug. */
  readonly program?: Planted["program"]
}

const some: Cost = { refused: 1, standsStill: false }
/** With a wrong flag, the guard rejects every wrongly sealed or plaintext entry until the flag is fixed. */
const all: Cost = { refused: 1_000, standsStill: true }

/** The cost of each bug, with a program that shows it under many schedules. */
const costs: Readonly<Record<string, Cost & { readonly seed: number }>> = {
  /** Every attempt is rejected, so the cutover never happens. */
  sealsMarkerItself: { refused: 50, standsStill: true, seed: 6 },
  flagUnsetAtStart: { ...all, seed: 17 },
  flagSetByLeaderOnly: { ...all, seed: 7 },
  snapshotLeavesFlag: { ...all, seed: 54 },
  flagSetBeforeApply: { ...all, seed: 3 },
  /** Lasts until a cutover succeeds, which requires all members to be up. */
  staleMarkerSetsFlag: {
    refused: 10,
    standsStill: true,
    seed: 12,
    program: rotationRacesLastMarker
  },
  secondMarkerLetIn: { ...some, seed: 6 },
  intakeBeforeNoop: { ...some, seed: 2 },
  proposalNotBoundToTerm: { ...some, seed: 3 },
  drainNotAwaited: { ...some, seed: 1 },
  barrierLetsUsersIn: { ...some, seed: 17 },
  barrierOpensOnTimeOut: { ...some, seed: 1 }
}

/** Returns the run's violation, if any, and the number of appends that the guard rejected. */
function run(bug: Planted, seed: Search.Run) {
  let refused = 0
  type Admits = (proposal: unknown) => boolean
  const count = patched<Admits & Method>(
    AppendGuard,
    "letsIn",
    (admits) =>
      function (this: AppendGuard, proposal: unknown) {
        const isAdmitted = admits.call(this, proposal as never)
        if (!isAdmitted) refused += 1
        return isAdmitted
      } as Admits & Method
  )
  const { violation } = simulate(Catching.programOf(bug, { ...seed, nodes }), both(bug, count))
  return { violation, refused }
}

/** Returns whether this seed shows the cost. Also asserts that the seed violates nothing beyond it. */
function isShownBy(seed: Search.Run, bug: Planted, { refused, standsStill }: Cost): boolean {
  const outcome = run(bug, seed)
  const invariant = outcome.violation?.split(":")[0]
  // The retries of thousands of rejected appends can use up the simulator's turns before a wait times out.
  const isOutOfTurns = invariant === "steps" && outcome.refused >= all.refused
  // No lease can end during a stall either, however late in the run the stall begins.
  const isLeaseStuck = outcome.violation?.startsWith("lease: not within") && outcome.refused > 0
  const end = isOutOfTurns || isLeaseStuck ? "liveness" : invariant
  expect(standsStill ? [undefined, "liveness"] : [undefined], outcome.violation).toContain(end)
  return outcome.refused >= refused && (end === "liveness") === standsStill
}

describe("while AppendGuard rejects wrongly encrypted entries, a planted bug in another rule of the cutover", () => {
  it.for(Object.entries(PlantedCutoverBugs.secondLine))(
    "reduces availability, but breaks no safety invariant: %s",
    async ([name, planted]) => {
      const cost = costs[name]!
      const program = cost.program ?? planted.program
      const bug = { ...planted.alone!, ...(program && { program }) }
      const match = await Search.find(cost, (seed) => isShownBy(seed, bug, cost))
      expect(match, `no run shows what ${name} costs`).toBeDefined()
    }
  )

  it("always has its expected loss of availability listed in this test file", () => {
    const names = Object.keys(PlantedCutoverBugs.secondLine)
    expect(Object.keys(costs).sort()).toEqual(names.sort())
  })
})
