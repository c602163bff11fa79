/**
 * SPEC §12, §20: a real cluster completes the cutover even if its leader fails at one of the steps.
 *
 * `NEMESIS_CUTOVER_SEEDS=1,2,3` selects the episodes. The default seeds cover three cases: the marker is
 * only in the leader's log; it is committed but not applied; it is applied and the barrier is still closed.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CutoverEpisode from "./CutoverEpisode.ts"
import * as CutoverPlan from "./CutoverPlan.ts"
import * as Report from "./Report.ts"

const seeds = (process.env.NEMESIS_CUTOVER_SEEDS ?? "22,5,7").split(",").map(Number)

describe("a cutover on three processes with eight clients completes and stays linearizable if the leader fails during it", () => {
  for (const seed of seeds) {
    const plan = CutoverPlan.make(seed, 3)
    it.live(CutoverPlan.describe(plan), () =>
      Effect.gen(function* () {
        const outcome = yield* CutoverEpisode.run({ plan, say: () => {} })
        assert.isTrue(Report.isGoodCutover([outcome]), Report.cutoverEpisode(outcome))
        assert.isDefined(outcome.flowMillis)
      })
    )
  }
})
