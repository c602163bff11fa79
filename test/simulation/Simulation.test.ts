/**
 * Runs whole clusters under fault programs (SPEC §19, §20). No invariant is violated, every seed is
 * reproducible, and the expected faults and states are reached. The seeds are fixed, and
 * `SIMULATION_SEED=17` sets the first seed. `npm run -s verify -- simulate` runs any number of seeds.
 */
import { describe, expect, it } from "vitest"
import { steps } from "./CutoverSteps.ts"
import type { Finding } from "./campaign/Seed.ts"
import * as Program from "./Program.ts"
import { run, violations } from "./SeedRuns.ts"
import * as Shrink from "./Shrink.ts"
import { cells, simulate, states } from "./Simulation.ts"

const first = Number(process.env.SIMULATION_SEED ?? 1)
/** Enough seeds to aim each fault at each step once, plus a tenth, because not every fault gets to strike. */
const seedsOfThree = Array.from({ length: 360 }, (_, at) => first + at)
const seedsOfFive = seedsOfThree.slice(0, 30)

/** At most one seed in 25 reaches these states. Dedicated tests cover them. */
const seldomStates: ReadonlyArray<string> = [
  "CutoverInFlight",
  "DrainTimedOut",
  "EncryptionOff",
  "LocalEpochRollback",
  "PeerNotEncryptionCapable",
  "RaftDekChanged",
  "cutOverAfterTruncation",
  "markerStale",
  "markerTruncated",
  "snapshotAtMarker",
  "syncGroupWhileDraining"
]

/**
 * The steps and faults that rarely meet. With three voters, the leader is the only possible minority. Few
 * programs change the membership. A restart needs a node that is down at that moment.
 */
const seldom: ReadonlyArray<string> = [
  "onMinority",
  "memberJoins",
  "memberLeaves",
  "membersReplaced",
  "restart"
]
const common = cells.filter(({ kind, step }) => !seldom.includes(kind) && !seldom.includes(step))

/**
 * The seeds run in portions, each in a test of its own and only once. On a slow machine all seeds together
 * take longer than a test may, although nothing hangs.
 */
const portionSize = 90
const portions = Array.from({ length: Math.ceil(seedsOfThree.length / portionSize) }, (_, at) => {
  const seeds = seedsOfThree.slice(at * portionSize, (at + 1) * portionSize)
  let findings: Promise<ReadonlyArray<Finding>> | undefined
  return { number: at + 1, run: () => (findings ??= run(3, seeds)) }
})

describe("a simulated cluster", () => {
  it.each(portions)(
    "of three nodes keeps every invariant under random faults: batch $number of the seeds",
    async (portion) => {
      expect(violations(3, await portion.run())).toEqual([])
    }
  )

  it("of three nodes reaches the expected kinds of fault, cutover steps and states across all its seeds", async () => {
    const findings: Array<Finding> = []
    for (const portion of portions) findings.push(...(await portion.run()))
    expect(findings.map(({ seed }) => seed)).toEqual(seedsOfThree)
    const reached = new Set(findings.flatMap((finding) => finding.reached.map(([what]) => what)))
    const expected = [...Program.kinds, ...states].filter((what) => !seldomStates.includes(what))
    expect(expected.filter((what) => !reached.has(what))).toEqual([])
    for (const step of steps) expect(reached.has(`step ${step}`), step).toBe(true)
    const missed = common.filter(({ name }) => !reached.has(name)).map(({ name }) => name)
    expect(missed.length, missed.join(", ")).toBeLessThanOrEqual(common.length / 3)
    const mean = (of: (finding: Finding) => number) =>
      findings.reduce((sum, finding) => sum + of(finding), 0) / findings.length
    expect(mean(({ acknowledged }) => acknowledged)).toBeGreaterThan(50)
    expect(mean(({ reads }) => reads)).toBeGreaterThan(50)
    // The most important states must be reached by a share of the seeds, not by one lucky seed.
    for (const [what, least] of [
      ["leaderChanged", 0.5],
      ["crash", 0.3],
      ["entrySealed", 0.5],
      ["syncGroupOfSeveral", 0.3],
      // Every run in which all nodes recover must cut over. Other runs may do so before a node stays down.
      ["cutOver", 0.6],
      ["rotated", 0.01],
      ["snapshotInstalled", 0.1],
      ["sealedFile", 0.15],
      ["sealedSnapshot", 0.1],
      ["transfer", 0.05],
      ["strangerSpoke", 0.9],
      ["removedUnseen", 0.15],
      ["removedNewcomerSpoke", 0.07],
      ["copySpokeBeside", 0.6],
      ["copySpokeAfter", 0.12]
    ] as const) {
      const has = ({ reached }: Finding) => reached.some(([other]) => other === what)
      expect(
        mean((finding) => Number(has(finding))),
        what
      ).toBeGreaterThan(least)
    }
  })

  it("of five nodes keeps every invariant under random faults", async () => {
    expect(violations(5, await run(5, seedsOfFive))).toEqual([])
  })

  it("runs identically for the same seed, and differently for another seed", () => {
    for (const seed of [3, 5, 21]) {
      const program = Program.drawn(seed, 3)
      expect(simulate(program).traceHash).toBe(simulate(program).traceHash)
      expect(Program.drawn(seed, 3)).toEqual(program)
    }
    const hashes = [3, 5, 21].map((seed) => simulate(Program.drawn(seed, 3)).traceHash)
    expect(new Set(hashes).size).toBe(3)
  })
})

describe("shrinking the list of injected faults of a failed simulation", () => {
  it("keeps only the faults that cause the violation, within 60 attempts", () => {
    const program = Program.drawn(7, 3)
    const matter = [1, 4].map((at) => program.faults[at]!)
    let tries = 0
    const violationOf = ({ faults }: Program.Program) => {
      tries += 1
      return matter.every((fault) => faults.includes(fault)) ? "I1: two leaders" : undefined
    }
    const kept = Shrink.shrink(program, { violation: "I1: two leaders", violationOf })
    expect(kept).toEqual([1, 4])
    expect(tries).toBeLessThanOrEqual(60)
    expect(Shrink.only(program, kept).faults).toEqual(matter)
  })

  it("never returns faults that violate a different invariant than the original failure", () => {
    const program = Program.drawn(7, 3)
    const matters = program.faults[3]!
    const violationOf = ({ faults }: Program.Program) =>
      faults.includes(matters) ? `I10: ${faults.length} stale reads` : "I1: two leaders"
    const violation = violationOf(program)
    expect(Shrink.shrink(program, { violation, violationOf })).toEqual([3])
  })
})

it("a simulated cluster of three nodes keeps every invariant and acknowledges writes under random faults, over 30 further seeds", async () => {
  const seeds = Array.from({ length: 30 }, (_, at) => first + 1_010 + at)
  const findings = await run(3, seeds)
  expect(violations(3, findings)).toEqual([])
  expect(findings.every(({ acknowledged }) => acknowledged > 0)).toBe(true)
})
