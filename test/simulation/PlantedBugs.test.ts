/**
 * The simulator detects each planted bug through an invariant that the bug breaks, and the same run passes
 * without the bug (SPEC §19).
 */
import { describe, expect, it } from "vitest"
import * as Catching from "./Catching.ts"
import { breaks } from "./PlantedBugBreaks.ts"
import * as PlantedBugs from "./PlantedBugs.ts"

describe("a planted bug is caught", () => {
  it.for(Object.keys(PlantedBugs.all))("%s", async (bug) => {
    expect(await Catching.search({ bug, nodes: 3 }), `${bug} survives`).toBeDefined()
  })

  it("by what is said of each", () => {
    expect(Object.keys(breaks).sort()).toEqual(Object.keys(PlantedBugs.all).sort())
  })

  it("at least thirty of them", () => {
    expect(Object.keys(PlantedBugs.all).length).toBeGreaterThanOrEqual(30)
  })
})
