/**
 * What a broken rule of the second line does while the append guard stands: nothing to safety, and to
 * availability just what is claimed here: appends that are refused, and in some cases a cluster that does
 * not go on (SPEC §10).
 *
 * `PlantedBugs.test.ts` shows that each of them is unsafe without the guard.
 */
import { describe, expect, it } from "vitest"
import { AppendGuard } from "../../src/domain/engine/AppendGuard.ts"
import { isSearching } from "../support/SeedSearch.ts"
import * as Catching from "./Catching.ts"
import type { Planted } from "./Planted.ts"
import * as PlantedCutoverBugs from "./PlantedCutoverBugs.ts"
import { both, type Method, patched } from "./PlantedServices.ts"
import { simulate } from "./Simulation.ts"

const nodes = 3
/** Tried if no recorded seed shows what a bug costs any more. */
const seedsMax = 1_000

interface Cost {
  /** At least so many appends in a run. */
  readonly refused: number
  /** Does the cluster not go on? Else it does, in every run. */
  readonly standsStill: boolean
}

const some: Cost = { refused: 1, standsStill: false }
/** The guard refuses what a flag that is wrong leaves plain, or seals, until somebody mends it. */
const all: Cost = { refused: 1_000, standsStill: true }

/** With seeds that show it, the shortest simulation first. */
const costs: Readonly<Record<string, Cost & { readonly seeds: ReadonlyArray<number> }>> = {
  /** Each attempt: there is no cutover. */
  sealsMarkerItself: { refused: 50, standsStill: true, seeds: [6, 2, 4] },
  flagUnsetAtStart: { ...all, seeds: [17, 6, 2] },
  flagSetByLeaderOnly: { ...all, seeds: [7, 28, 25] },
  snapshotLeavesFlag: { ...all, seeds: [53, 141, 183] },
  flagSetBeforeApply: { ...all, seeds: [3, 1, 10] },
  /** Until there is a cutover, for which all members must be there. */
  staleMarkerSetsFlag: { refused: 10, standsStill: true, seeds: [45, 118, 32] },
  secondMarkerLetIn: { ...some, seeds: [6, 4, 2] },
  intakeBeforeNoop: { ...some, seeds: [7, 20, 22] },
  proposalNotBoundToTerm: { ...some, seeds: [8, 7, 4] },
  drainNotAwaited: { ...some, seeds: [16, 13, 42] },
  barrierLetsUsersIn: { ...some, seeds: [17, 6, 7] },
  barrierOpensOnTimeOut: { ...some, seeds: [5, 1, 8] }
}

/** How a run ends, and how often the guard refused anything in it. */
function run(bug: Planted, seed: number) {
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
  const { violation } = simulate(Catching.programOf(bug, { seed, nodes }), both(bug, count))
  return { violation, refused }
}

/** Does this seed show what it costs? It costs no more in any. */
function isShownBy(seed: number, bug: Planted, { refused, standsStill }: Cost): boolean {
  const ended = run(bug, seed)
  const end = ended.violation?.split(":")[0]
  expect(standsStill ? [undefined, "liveness"] : [undefined], ended.violation).toContain(end)
  return ended.refused >= refused && (end === "liveness") === standsStill
}

describe("with the guard on, a broken rule of the second line takes nothing but availability", () => {
  it.for(Object.entries(PlantedCutoverBugs.secondLine))("%s", ([name, planted], context) => {
    const { alone, program } = planted
    const bug = { ...alone!, ...(program && { program }) }
    const cost = costs[name]!
    if (cost.seeds.some((seed) => isShownBy(seed, bug, cost))) return
    const command = `npm test -- test/simulation/SecondLine.test.ts -t ${name}`
    context.skip(!isSearching, `no recorded seed shows its cost any more; run ${command}`)
    const others = Array.from({ length: seedsMax }, (_, at) => 1 + at)
    const shown = others.find((seed) => isShownBy(seed, bug, cost))
    expect(shown, `no seed shows what ${name} costs`).toBeDefined()
    console.log(`${name}: seed ${shown} shows its cost now; record it in SecondLine.test.ts`)
  })

  it("and it is said of each what", () => {
    const names = Object.keys(PlantedCutoverBugs.secondLine)
    expect(Object.keys(costs).sort()).toEqual(names.sort())
  })
})
