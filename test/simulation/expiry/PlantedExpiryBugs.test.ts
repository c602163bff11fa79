/** The runs with expiry find each planted bug. */
import { expect, it } from "vitest"
import { threadOf } from "../operators/OperatorCampaign.ts"
import * as PlantedExpiryBugs from "./PlantedExpiryBugs.ts"

const seedsMax = 10

it.for(Object.entries(PlantedExpiryBugs.all))(
  "%s is found",
  async ([name, { violation }], { onTestFinished }) => {
    const thread = threadOf(name, "expiry")
    onTestFinished(() => thread.end())
    for (let seed = 1; seed <= seedsMax; seed++) {
      if (violation.test((await thread.answer(seed)).violation ?? "")) return
    }
    expect.fail(`${name} survives ${seedsMax} seeds`)
  }
)
