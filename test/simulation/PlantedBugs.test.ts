/**
 * The simulator detects each planted bug through an invariant that the bug breaks, and the same seed passes
 * without the bug (SPEC §19).
 *
 * Up to three seeds are recorded for each bug, and one that still catches it is enough. Any change to the
 * product can alter what a seed does, so all recorded seeds may stop catching a bug. The test then searches
 * other seeds and prints the command that records them. It fails only if the bug survives the search.
 * `TEST_TIER=usual` skips the bug instead of searching, and gives that command as the reason.
 */
import { setImmediate } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { isSearching } from "../support/SeedSearch.ts"
import * as Catching from "./Catching.ts"
import { breaks } from "./PlantedBugBreaks.ts"
import { seeds } from "./PlantedBugSeeds.ts"
import * as PlantedBugs from "./PlantedBugs.ts"

const nodes = 3
/** The number of seeds to search when no recorded seed catches a bug. */
const seedsMax = 400

const commandOf = (bug: string) => `npm run -s simulate -- --planted --bug ${bug}`

async function searchSeeds(bug: string): Promise<Catching.Measured | undefined> {
  for (let seed = 1; seed <= seedsMax; seed++) {
    // The memory of a finished run is freed only after a turn of the event loop.
    await setImmediate()
    const caught = Catching.caughtBy(bug, { seed, nodes })
    if (caught === undefined) continue
    console.warn(`${bug}: seed ${seed} catches it now, ${caught.invariant}; ${commandOf(bug)}`)
    return caught
  }
  return undefined
}

describe("a planted bug is caught", () => {
  it.for(Object.keys(PlantedBugs.all))("%s", async (bug, context) => {
    const recorded = seeds[bug] ?? []
    if (recorded.some((seed) => Catching.caughtBy(bug, seed) !== undefined)) return
    context.skip(!isSearching, `no recorded seed catches it any more; run ${commandOf(bug)}`)
    expect(await searchSeeds(bug), `${bug} survives ${seedsMax} seeds`).toBeDefined()
  })

  it("by what is said of each, as the seeds that are recorded", () => {
    const bugs = Object.keys(PlantedBugs.all).sort()
    expect(Object.keys(breaks).sort()).toEqual(bugs)
    expect(Object.keys(seeds).sort()).toEqual(bugs)
    for (const bug of bugs) {
      expect(seeds[bug]!.length, bug).toBeGreaterThan(0)
      for (const { invariant } of seeds[bug]!) expect(breaks[bug], bug).toContain(invariant)
    }
  })

  it("at least thirty of them", () => {
    expect(Object.keys(PlantedBugs.all).length).toBeGreaterThanOrEqual(30)
  })
})
