/** The runs with operators find each planted fault, with a seed that finds nothing without it. */
import { afterAll, expect, it } from "vitest"
import { failureOf, threadOf } from "./OperatorCampaign.ts"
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
      return expect(failureOf(await sound.answer(seed))).toBeUndefined()
    }
    expect.fail(`${name} survives ${triesMax} seeds`)
  }
)
