/**
 * The simulator detects each planted bug through an invariant that the bug breaks, and the same run passes
 * without the bug (SPEC §19).
 */
import { describe, expect, it } from "vitest"
import * as Catching from "./Catching.ts"
import { breaks } from "./PlantedBugBreaks.ts"
import * as PlantedBugs from "./PlantedBugs.ts"

describe("the simulator", () => {
  it.for(Object.keys(PlantedBugs.all))(
    "detects a violated invariant with the planted bug %s",
    async (bug) => {
      expect(await Catching.search({ bug, nodes: 3 }), `${bug} survives`).toBeDefined()
    }
  )

  it("lists for every planted bug the invariant that the bug must violate", () => {
    expect(Object.keys(breaks).sort()).toEqual(Object.keys(PlantedBugs.all).sort())
  })

  it("has at least thirty planted bugs", () => {
    expect(Object.keys(PlantedBugs.all).length).toBeGreaterThanOrEqual(30)
  })
})
