/**
 * Prints the verdict of `.ci/run`: the slowest test files, and `N passed, N failed` alone on the last line.
 *
 * `node scripts/count-results.mjs FOLDER`. For each tier that ran, the folder holds its output (`NAME.txt`),
 * its exit code (`NAME.code`) and, for tests, its report (`NAME.json`).
 *
 * Each of these counts as one failure: a check stage that printed no verdict, a test file that did not load,
 * and a tier that failed without a failed test. The script fails if anything failed or if no test ran.
 */
import { existsSync, readFileSync } from "node:fs"
import { join, relative } from "node:path"

const slowestMax = 20
const stages = ["types", "type-tests", "page", "lint", "tidy"]
const tiers = ["usual", "release"]

const folder = process.argv[2]
const read = (name) => readFileSync(join(folder, name), "utf8")
const hasRun = (tier) => existsSync(join(folder, `${tier}.code`))
const hasFailed = (tier) => read(`${tier}.code`).trim() !== "0"

const countCheck = () => {
  const lines = read("check.txt").split("\n")
  const passed = stages.filter((stage) => lines.includes(`check: ${stage} passed`)).length
  return { passed, failed: stages.length - passed, skipped: 0 }
}

const reportOf = (tier) => {
  try {
    return JSON.parse(read(`${tier}.json`)).testResults
  } catch (error) {
    console.log(`no report of the tier ${tier}: ${error.message}`)
    return []
  }
}

const countTests = (files) => {
  const counts = { passed: 0, failed: 0, skipped: 0 }
  for (const file of files) {
    const before = counts.failed
    for (const { status } of file.assertionResults) {
      if (status === "passed") counts.passed += 1
      else if (status === "failed") counts.failed += 1
      else counts.skipped += 1
    }
    if (file.status === "failed" && counts.failed === before) {
      console.log(`failed outside its tests: ${file.name}`)
      counts.failed += 1
    }
  }
  return counts
}

const printSlowest = (files) => {
  const secondsOf = ({ endTime, startTime }) => (endTime - startTime) / 1_000
  const slowest = files.toSorted((a, b) => secondsOf(b) - secondsOf(a)).slice(0, slowestMax)
  console.log("slowest files:")
  for (const file of slowest) {
    const path = relative(process.cwd(), file.name)
    console.log(`${secondsOf(file).toFixed(1).padStart(7)} s  ${path}`)
  }
}

const total = { passed: 0, failed: 0, skipped: 0 }
const add = (tier, counts) => {
  if (hasFailed(tier) && counts.failed === 0) counts.failed += 1
  for (const key of Object.keys(total)) total[key] += counts[key]
}

add("check", countCheck())
const reports = new Map(tiers.filter(hasRun).map((tier) => [tier, reportOf(tier)]))
const files = [...reports.values()].flat()
printSlowest(files)
for (const [tier, report] of reports) add(tier, countTests(report))

const noneRan = files.length === 0
if (noneRan) console.log("no test ran")
if (total.skipped > 0) console.log(`${total.skipped} tests skipped`)
console.log(`${total.passed} passed, ${total.failed} failed`)
process.exit(total.failed > 0 || noneRan ? 1 : 0)
