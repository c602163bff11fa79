/**
 * Runs a short power-loss campaign, and shows that a campaign finds planted bugs. Where strace is not
 * available, the tests are skipped with a reason.
 */
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { temporaryDirectory } from "../support/ProcessSealog.ts"
import { itTraced } from "../support/StraceProcess.ts"
import * as Campaign from "./Campaign.ts"
import * as CrashMoment from "./CrashMoment.ts"
import * as PlantedBug from "./PlantedBug.ts"

describe("a simulated power loss on a node (SPEC §8, §17)", () => {
  itTraced("loses no acknowledged write, and leaves the store in a state that it had earlier", () =>
    Effect.gen(function* () {
      const findings: Array<string> = []
      const report = yield* Campaign.run({
        images: 60,
        seed: 1,
        parent: yield* temporaryDirectory,
        say: (finding) => findings.push(finding)
      })
      expect(findings).toEqual([])
      expect(Campaign.shortcomings(report)).toEqual([])
      expect(report.images).toBe(60)
      expect(CrashMoment.kinds.filter((kind) => report.kinds[kind] === 0)).toEqual([])
      expect(report.sealed).toBeGreaterThan(report.sweeping)
      expect(report.sweeping).toBeGreaterThan(0)
    })
  )
})

describe("a series of simulated power losses", () => {
  const plantedBugs: ReadonlyArray<
    readonly [bug: string, kind: "acknowledgedLost" | "stateMismatches"]
  > = [
    ["logNotSynced", "acknowledgedLost"],
    ["namesNotSynced", "acknowledgedLost"],
    ["stateSplit", "stateMismatches"],
    ["namesSplit", "stateMismatches"]
  ]

  for (const [bug, kind] of plantedBugs) {
    itTraced(`finds a planted bug: ${bug}`, () =>
      Effect.gen(function* () {
        const findings: Array<string> = []
        const report = yield* Campaign.run({
          images: 200,
          seed: 1,
          parent: yield* temporaryDirectory,
          bug: PlantedBug.environments[bug],
          isEnough: (soFar) => soFar[kind] > 0,
          say: (finding) => findings.push(finding)
        })
        expect(report[kind]).toBeGreaterThan(0)
        expect(Campaign.shortcomings(report)).not.toEqual([])
        expect(findings.join()).toMatch(/--recording .* --seed \d+ --image \d+/)
        if (bug === "namesSplit")
          expect(findings.join()).toMatch(/name tree|a name and its row|\(missing\)/)
      })
    )
  }
})
