/**
 * Runs a few simulator seeds for `.ci/run` (SPEC §19). `Simulation.test.ts` runs many more, and checks what
 * they reach.
 */
import { expect, it } from "vitest"
import { run, violations } from "./SeedRuns.ts"

/** The offset avoids the seeds of `Simulation.test.ts`, which starts at 1. */
const first = Number(process.env.SIMULATION_SEED ?? 1_001)
const seeds = Array.from({ length: 10 }, (_, at) => first + at)

it("a simulated cluster of three nodes keeps every invariant and acknowledges writes under random faults, over 10 seeds", async () => {
  const findings = await run(3, seeds)
  expect(violations(3, findings)).toEqual([])
  expect(findings.every(({ acknowledged }) => acknowledged > 0)).toBe(true)
  expect(findings.flatMap(({ reached }) => reached.map(([what]) => what))).toEqual(
    expect.arrayContaining(["syncGroupOfSeveral", "snapshotInstalled", "sealedSnapshot"])
  )
})
