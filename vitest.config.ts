import { availableParallelism } from "node:os"
import { defineConfig } from "vitest/config"
import { BaseSequencer, parseCLI, type Reporter, type TestSpecification } from "vitest/node"
import { hangMillis } from "./test/processes/HangGuard.ts"
import * as Tiers from "./test/Tiers.ts"

/** The default reporter does not print why a test was skipped. */
const skipReasons: Reporter = {
  onTestCaseResult: (test) => {
    const result = test.result()
    if (result.state === "skipped") console.log(` ↓ ${test.fullName}: ${result.note ?? "skipped"}`)
  }
}

/** `.ci/run` asks for a report that a program can read. */
const report = process.env.TEST_REPORT

/** A file or a test that is named on the command line runs in whatever tier it is. */
const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)])
const isNamed = filter.length > 0 || options.testNamePattern !== undefined
const tier = isNamed ? "all" : Tiers.tierOf(process.env.TEST_TIER)

const files = Tiers.filesOf(tier)

/** A slow file that began last would run while the other cores are idle. */
class SlowestFirst extends BaseSequencer {
  override async sort(specifications: Array<TestSpecification>) {
    const others = await super.sort(specifications)
    return others.toSorted((a, b) => Tiers.rankOf(a.moduleId) - Tiers.rankOf(b.moduleId))
  }
}

export default defineConfig({
  test: {
    // Processes, because lmdb is native code; a file finds the modules that the one before it has loaded.
    pool: "forks",
    isolate: false,
    // Longer than any wait inside a test, which names what hangs.
    testTimeout: 3 * hangMillis,
    hookTimeout: 3 * hangMillis,
    sequence: { sequencer: SlowestFirst },
    projects: [
      {
        extends: true,
        test: {
          name: "together",
          include: files.together,
          // One more than there are cores: many tests wait for elections and disks.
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
