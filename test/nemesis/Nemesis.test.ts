/**
 * SPEC §19, I10: the history of a real cluster is linearizable while its nodes and network fail.
 *
 * Episodes overlap: while one injects faults, the next starts its cluster or the previous one is judged. The
 * seeds are fixed. `NEMESIS_SEED=17` sets the first seed, and `NEMESIS_EPISODES=50` the count.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import { vi } from "vitest"
import * as Episode from "./Episode.ts"
import * as Plan from "./Plan.ts"
import * as Report from "./Report.ts"

const first = Number(process.env.NEMESIS_SEED ?? 1)
const episodes = Number(process.env.NEMESIS_EPISODES ?? "5")
/** Only every fifth episode has five nodes: on two cores they cost much and find little more. */
const nodeCountOf = (seed: number) => (seed % 5 === 0 ? 5 : 3)

vi.setConfig({ maxConcurrency: 2 })
const turn = Semaphore.makeUnsafe(1)

describe.concurrent("a cluster of three or five processes with eight clients stays linearizable under random faults", () => {
  for (let seed = first; seed < first + episodes; seed++) {
    const plan = Plan.make(seed, nodeCountOf(seed))
    it.live(Plan.describe(plan), () =>
      Effect.gen(function* () {
        const outcome = yield* Episode.run({ plan, turn, say: () => {} })
        assert.isTrue(Report.isGood([outcome]), Report.episode(outcome))
        assert.isAtLeast(outcome.operations, Episode.operationsBeforeFaults)
      })
    )
  }
})
