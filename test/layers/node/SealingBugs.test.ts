/** Keeps the planted bugs in step with the sources. The campaign runs the scenarios with each bug. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import * as SealingBugs from "./SealingBugs.ts"

const root = join(import.meta.dirname, "../../..")

it("every planted encryption bug still applies to the source code, and names an existing test that must catch it", () => {
  const scenarios = readFileSync(join(root, SealingBugs.testFile), "utf8")
  for (const bug of Object.values(SealingBugs.all)) {
    expect(() => SealingBugs.plantedIn(root, bug)).not.toThrow()
    expect(scenarios).toContain(`"${bug.noticedBy}"`)
  }
})

it("planting a bug throws if the code that it replaces is no longer in the source file", () => {
  const bug = { ...SealingBugs.all.keepsPlaintext!, text: "code that was removed" }
  expect(() => SealingBugs.plantedIn(root, bug)).toThrow("has 0 matches")
})
