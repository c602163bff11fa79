/** SPEC §19, I10: an acknowledged write survives SIGKILL, in every phase and during each phase change. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as KillRounds from "./KillRounds.ts"
import * as Plan from "./Plan.ts"
import * as Report from "./Report.ts"

const rounds = Plan.courses.length
const seed = "1"

describe("rounds of killing a node with SIGKILL under writes", () => {
  it.live(
    "lose no acknowledged write, and leave no key or value written after the cutover in plaintext",
    () =>
      Effect.gen(function* () {
        const report = yield* KillRounds.run({ rounds, seed, say: () => Effect.void })
        const replay = `npm run -s verify -- kill-rounds --rounds ${rounds} --seed ${seed}`
        assert.deepStrictEqual(Report.shortcomings(report), [], replay)
        assert.strictEqual(report.rounds, rounds)
      })
  )

  it("are planned identically for the same seed, and each data directory goes through every kind of round", async () => {
    const planOf = (planSeed: string) =>
      Effect.runPromise(Plan.make({ rounds: 50, seed: planSeed }))
    const lives = await planOf("a")
    assert.deepStrictEqual(await planOf("a"), lives)
    assert.notDeepEqual(await planOf("b"), lives)
    assert.strictEqual(lives.flat().length, 50)
    for (const life of lives) {
      assert.deepStrictEqual([...new Set(life.map(({ course }) => course))], [...Plan.courses])
    }
    for (const few of [1, 4]) {
      assert.strictEqual(
        (await Effect.runPromise(Plan.make({ rounds: few, seed: "a" }))).flat().length,
        few
      )
    }
  })
})
