/** SPEC §19, I10: one episode of the nemesis, for `npm test`. `Nemesis.test.ts` runs more of them. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as Episode from "./Episode.ts"
import * as Plan from "./Plan.ts"
import * as Report from "./Report.ts"

/** The offset keeps this seed apart from those of `Nemesis.test.ts`, which start at 1. */
const plan = Plan.make(Number(process.env.NEMESIS_SEED ?? 1_001), 3)

it.live(
  `a cluster of three processes stays linearizable under random faults: ${Plan.describe(plan)}`,
  () =>
    Effect.gen(function* () {
      const turn = Semaphore.makeUnsafe(1)
      const outcome = yield* Episode.run({ plan, turn, say: () => {} })
      assert.isTrue(Report.isGood([outcome]), Report.episode(outcome))
      assert.isAtLeast(outcome.operations, Episode.operationsBeforeFaults)
    })
)
