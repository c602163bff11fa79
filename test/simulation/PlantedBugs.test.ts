/**
 * The simulator detects each planted bug through an invariant that the bug breaks, and the same run passes
 * without the bug (SPEC §19).
 */
import { describe, expect, it } from "vitest"
import * as Catching from "./Catching.ts"
import { breaks } from "./PlantedBugBreaks.ts"
import * as PlantedBugs from "./PlantedBugs.ts"

describe("the simulator's planted bugs", () => {
  it.for(Object.keys(PlantedBugs.all))("%s is caught", async (bug) => {
    expect(await Catching.search({ bug, nodes: 3 }), `${bug} survives`).toBeDefined()
  })

  it("each name the invariant that they break", () => {
    expect(Object.keys(breaks).sort()).toEqual(Object.keys(PlantedBugs.all).sort())
  })

  it("number at least thirty", () => {
    expect(Object.keys(PlantedBugs.all).length).toBeGreaterThanOrEqual(30)
  })
})
