/** Runs one command of the proof, and keeps its whole output in a log file. */
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as LongRun from "../../scripts/processes/LongRun.ts"
import type { Line } from "./Claims.ts"
import { commandOf } from "./Table.ts"
import type { Run } from "./Verdict.ts"

const root = join(import.meta.dirname, "../..")
/** This is longer than every limit inside a command, because those limits report what is hanging. */
const runMillisMax = 4 * hangMillis

/**
 * The variables that select or weaken tests (docs/internals/testing.md) must not reach the proof's commands.
 */
const environment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(SEALOG_|TEST_|VITEST)/.test(name))
)

/** Summarizes Vitest's report like the last line of a script. A file that did not load counts as failed. */
function testSummaryOf(reportFile: string): string {
  if (!existsSync(reportFile)) return "no report of the tests"
  const report = JSON.parse(readFileSync(reportFile, "utf8"))
  const failed = report.numFailedTests || report.numFailedTestSuites
  const skipped = report.numTotalTests - report.numPassedTests - report.numFailedTests
  return `tests passed ${report.numPassedTests}, failed ${failed}, skipped ${skipped}`
}

/** Runs the command through npm, exactly as the table prints it. An interruption stops its processes. */
export const run = Effect.fnUntraced(function* (
  line: Line,
  logFile: string
): Effect.fn.Return<Run> {
  const [script, ...flags] = line
  const reportFile = `${logFile}.json`
  const { code, lastLine, output } = yield* LongRun.run(
    "npm",
    ["run", "-s", script, "--", ...flags],
    {
      cwd: root,
      env: { ...environment, NO_COLOR: "1", TEST_REPORT: reportFile },
      timeout: runMillisMax
    }
  )
  writeFileSync(logFile, `$ ${commandOf(line)}\n${output}`)
  const summary = script === "test" ? testSummaryOf(reportFile) : lastLine || "no counts"
  return { line, code, summary, output, logFile }
})
