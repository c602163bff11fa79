/** The order and the bound of a search, and the effect of a schedule. */
import { expect, it } from "vitest"
import * as Seed from "./campaign/Seed.ts"
import * as Search from "./Search.ts"

it("a search for a planted bug tries 31 fibre schedules of its first seed, then further seeds up to its limit", async () => {
  const runs: Array<Search.Run> = []
  const match = await Search.find({ seed: 7, stride: 10, seedsMax: 3 }, (run) => {
    runs.push(run)
    return false
  })
  expect(match).toBeUndefined()
  expect(runs).toEqual([
    ...Array.from({ length: 31 }, (_, schedule) => ({ seed: 7, schedule })),
    { seed: 17, schedule: 0 },
    { seed: 27, schedule: 0 }
  ])
})

it("a search for a planted bug returns the first seed and fibre schedule that reveal the bug", async () => {
  const match = await Search.find({ seed: 7 }, async ({ schedule }) => schedule >= 2)
  expect(Search.flagsOf(match!)).toBe("--seed 7 --schedule 2")
})

it("the same seed with another fibre schedule plans the same faults, but gives a different, repeatable simulation", () => {
  const first = { seed: 5, nodes: 3, isOnce: true }
  const second = { seed: 5, nodes: 3, schedule: 1 }
  expect(Seed.programOf(second)).toEqual({ ...Seed.programOf(first), schedule: 1 })
  const { isMismatch, traceHash } = Seed.findingOf(second)
  expect(isMismatch).toBe(false)
  expect(traceHash).not.toBe(Seed.findingOf(first).traceHash)
})
