/** The runs with damage find each planted bug, with a seed that does not show it otherwise. */
import { afterAll, expect, it } from "vitest"
import { threadOf } from "../operators/OperatorCampaign.ts"
import * as PlantedDamageBugs from "./PlantedDamageBugs.ts"
import { turns } from "./Stories.ts"

const triesMax = 200
const sound = threadOf(undefined, "damage")
afterAll(() => sound.end())

it.for(Object.entries(PlantedDamageBugs.all))(
  "%s is found",
  async ([name, fault], { onTestFinished }) => {
    const planted = threadOf(name, "damage")
    onTestFinished(() => planted.end())
    for (let tries = 0; tries < triesMax; tries++) {
      const seed = fault.seed + tries * turns.length
      if (!fault.violation.test((await planted.answer(seed)).violation ?? "")) continue
      if (tries > 0) console.warn(`${name}: seed ${seed} finds it now`)
      return expect((await sound.answer(seed)).violation ?? "").not.toMatch(fault.violation)
    }
    expect.fail(`${name} survives ${triesMax} seeds`)
  }
)
