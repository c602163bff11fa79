import { availableParallelism } from "node:os"
import { defineConfig } from "vitest/config"
import { BaseSequencer, parseCLI, type Reporter, type TestSpecification } from "vitest/node"
import { hangMillis } from "./scripts/processes/HangGuard.ts"
import * as Tiers from "./test/Tiers.ts"

/** The default reporter does not print why a test was skipped. */
const skipReasons: Reporter = {
  onTestCaseResult: (test) => {
    const result = test.result()
    if (result.state === "skipped") console.log(` ↓ ${test.fullName}: ${result.note ?? "skipped"}`)
  }
}

/** `.ci/run` sets this to the path of a JSON report. */
const report = process.env.TEST_REPORT

/** A file or test that is named on the command line runs regardless of its tier. */
const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)])
const isNamed = filter.length > 0 || options.testNamePattern !== undefined
const tier = isNamed ? "all" : Tiers.tierOf(process.env.TEST_TIER)

const files = Tiers.filesOf(tier)

/** Starts slow files first. If a slow file started last, the other cores would sit idle while it ran. */
class SlowestFirst extends BaseSequencer {
  override async sort(specifications: Array<TestSpecification>) {
    const others = await super.sort(specifications)
    return others.toSorted((a, b) => Tiers.rankOf(a.moduleId) - Tiers.rankOf(b.moduleId))
  }
}

export default defineConfig({
  test: {
    // Use processes, because lmdb is native code. Without isolation, files reuse modules already loaded.
    pool: "forks",
    isolate: false,
    // This is longer than any timeout inside a test, because those timeouts report what is hanging.
    testTimeout: 3 * hangMillis,
    hookTimeout: 3 * hangMillis,
    sequence: { sequencer: SlowestFirst },
    projects: [
      {
        extends: true,
        test: {
          name: "together",
          include: files.together,
          // Use one more worker than there are cores, because many tests wait for elections and disks.
          maxWorkers: availableParallelism() + 1
        }
      },
      {
        extends: true,
        test: { name: "alone", include: files.alone, maxWorkers: 1, sequence: { groupOrder: 1 } }
      }
    ],
    reporters: [
      "default",
      skipReasons,
      ...(report === undefined
        ? []
        : [["json", { outputFile: report }] as [string, Record<string, unknown>]])
    ]
  }
})
