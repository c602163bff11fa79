/** The runs with operators find each planted fault, with a seed that does not show it otherwise. */
import { afterAll, expect, it } from "vitest"
import { threadOf } from "./OperatorCampaign.ts"
import * as PlantedFaults from "./PlantedFaults.ts"
import { themes } from "./Tasks.ts"

const triesMax = 200
const sound = threadOf()
afterAll(() => sound.end())

it.for(Object.entries(PlantedFaults.all))(
  "%s is found",
  async ([name, fault], { onTestFinished }) => {
    const planted = threadOf(name)
    onTestFinished(() => planted.end())
    for (let tries = 0; tries < triesMax; tries++) {
      const seed = fault.seed + tries * themes.length
      if (!fault.violation.test((await planted.answer(seed)).violation ?? "")) continue
      if (tries > 0) console.warn(`${name}: seed ${seed} finds it now`)
      return expect((await sound.answer(seed)).violation ?? "").not.toMatch(fault.violation)
    }
    expect.fail(`${name} survives ${triesMax} seeds`)
  }
)
