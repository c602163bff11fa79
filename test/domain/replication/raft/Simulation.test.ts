/**
 * Simulates random clusters of 1, 3 and 5 voters with crashes, snapshots, membership changes, and lost,
 * duplicated and reordered messages. I1 to I6 must hold after every step (`support/SafetyChecks.ts`). When
 * the faults end, the cluster must make progress.
 *
 * `RAFT_SEED=17 vitest run test/domain/replication/raft/Simulation.test.ts` runs one seed of each group.
 */
import { describe, expect, it } from "vitest"
import { InvariantViolated } from "../../../../src/domain/Invariant.ts"
import type { PlantedBug } from "../../../../src/domain/replication/raft/PlantedBug.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { SafetyViolated } from "./support/SafetyChecks.ts"
import type { DriverBug } from "./support/SimulatedMember.ts"
import { type Outcome, type Plan, run } from "./support/Simulation.ts"

const onlySeed = process.env.RAFT_SEED

const seedsUntil = (count: number): ReadonlyArray<number> =>
  onlySeed === undefined ? Array.from({ length: count }, (_, seed) => seed) : [Number(onlySeed)]

function runSeed(plan: Plan): Outcome {
  try {
    return run(plan)
  } catch (cause) {
    const replay = `RAFT_SEED=${plan.seed} vitest run test/domain/replication/raft/Simulation.test.ts`
    throw new Error(`seed ${plan.seed} failed; replay with ${replay}`, { cause })
  }
}

const sum = (outcomes: ReadonlyArray<Outcome>, of: keyof Omit<Outcome, "trace">): number =>
  outcomes.reduce((total, outcome) => total + outcome[of], 0)

describe("a simulated Raft cluster", () => {
  const groups = [
    { voters: 1, spares: 0, seeds: seedCount({ few: 8, all: 40 }), steps: 1500 },
    { voters: 3, spares: 0, seeds: seedCount({ few: 12, all: 120 }), steps: 2500 },
    { voters: 5, spares: 0, seeds: seedCount({ few: 20, all: 80 }), steps: 4000 },
    { voters: 3, spares: 3, seeds: seedCount({ few: 15, all: 150 }), steps: 3000 }
  ]
  it.each(groups)(
    "keeps Raft's safety invariants under random faults, and makes progress afterwards: $voters voters, $spares nodes that may join",
    ({ seeds, spares, steps, voters }) => {
      const outcomes = seedsUntil(seeds).map((seed) => runSeed({ seed, voters, spares, steps }))
      if (onlySeed !== undefined) return
      expect(sum(outcomes, "committed")).toBeGreaterThan(10 * seeds)
      expect(sum(outcomes, "elections")).toBeGreaterThan(voters === 1 ? seeds : 2 * seeds)
      if (voters > 1) expect(sum(outcomes, "snapshots")).toBeGreaterThan(seeds / 4)
      expect(sum(outcomes, "reads")).toBeGreaterThan(seeds)
      if (spares > 0) expect(sum(outcomes, "membershipChanges")).toBeGreaterThan(seeds)
    }
  )

  it("runs identically for the same seed", () => {
    const plan = { seed: 7, voters: 3, spares: 2, steps: 2000 }
    expect(run(plan)).toEqual(run(plan))
  })
})

describe("the Raft simulation's safety checks detect a planted bug", () => {
  /** This is more seeds than any bug should need. The search ends at the first seed that detects the bug. */
  const seedsMax = 2000

  /** Seeds that are known to detect a bug that few seeds detect. They are tried first. */
  const promising: Readonly<Partial<Record<PlantedBug, ReadonlyArray<number>>>> = {
    commitsEarlierTerms: [196, 431, 855],
    snapshotLosesTail: [1741]
  }

  /** Returns the first seed whose run fails, and the violation that the run reports. */
  function firstViolation(
    plan: Omit<Plan, "seed">,
    seeds: Iterable<number> = Array(seedsMax).keys()
  ): { readonly seed: number; readonly message: string } | undefined {
    for (const seed of seeds) {
      try {
        run({ ...plan, seed })
      } catch (error) {
        if (error instanceof SafetyViolated || error instanceof InvariantViolated) {
          return { seed, message: error.message }
        }
        throw error
      }
    }
    return undefined
  }

  const inCore: Array<[PlantedBug, Pick<Plan, "voters" | "spares">, RegExp]> = [
    ["votesTwice", { voters: 3, spares: 0 }, /voted for|lead in term/],
    ["votesForAnyLog", { voters: 3, spares: 0 }, /lacks the committed entry/],
    ["commitsEarlierTerms", { voters: 3, spares: 0 }, /lacks the committed entry|another entry/],
    ["appendsWithoutMatch", { voters: 3, spares: 0 }, /another entry/],
    ["cutsBehindAppend", { voters: 3, spares: 0 }, /hold it|in the log|lacks/],
    ["snapshotLosesTail", { voters: 3, spares: 0 }, /hold it|in the log|lacks/],
    ["countsItselfUnpersisted", { voters: 1, spares: 0 }, /hold it/],
    ["ignoresOutgoingVoters", { voters: 3, spares: 2 }, /hold it|lacks|lead in term/],
    ["readsWithoutQuorum", { voters: 3, spares: 0 }, /may read at/],
    ["learnsCommittedOfAnyTerm", { voters: 3, spares: 0 }, /another entry|hold it|in the log|lacks/]
  ]
  it.for(inCore)("in the Raft core: %s", ([plantedBug, cluster, broken]) => {
    const plan = { ...cluster, steps: 4000, bugs: { plantedBug } }
    const violation = firstViolation(plan, promising[plantedBug] ?? []) ?? firstViolation(plan)
    expect(violation?.message).toMatch(broken)
  })

  const inDriver: Array<[DriverBug, RegExp]> = [
    ["sendsBeforePersisting", /hold it|in the log|lacks/],
    ["forgetsVote", /voted for|lead in term/],
    ["losesLastWrite", /term .* went back|hold it|in the log|lacks/]
  ]
  it.each(inDriver)(
    "in the code that persists and sends the core's output: %s",
    (driverBug, broken) => {
      const plan = { voters: 3, spares: 0, steps: 4000, bugs: { driverBug } }
      expect(firstViolation(plan)?.message).toMatch(broken)
    }
  )
})
