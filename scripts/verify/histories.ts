/**
 * `npm run -s verify -- histories --dir D [--explain]`: checks a folder of histories with known verdicts.
 *
 * Prints each history that did not get its expected verdict, and the slowest file. `--explain` also prints
 * the reason for each violation. The last line is `N right, N wrong, N undecided`. The exit code is 0 only if
 * there were histories, all were readable, and all verdicts are right.
 * Proof: `test/linearizability/HistoryFiles.test.ts`, `HistoriesCommand.test.ts`.
 */
import { performance } from "node:perf_hooks"
import * as Config from "effect/Config"
import * as Flag from "effect/cli/Flag"
import * as HistoryFiles from "../../test/linearizability/HistoryFiles.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const values = await ScriptCommand.parse("histories", {
  dir: Flag.String("dir").pipe(Flag.withFallbackConfig(Config.String("HISTORIES"))),
  explain: Flag.Boolean("explain").pipe(Flag.withDefault(false))
})

const counts = { Right: 0, Wrong: 0, Undecided: 0, Unreadable: 0 }
let slowest = { name: "", millis: -1 }

function judge(folder: string, name: string, isExplained: boolean): void {
  const startedAt = performance.now()
  const finding = HistoryFiles.judge(folder, name)
  const millis = performance.now() - startedAt
  if (millis > slowest.millis) slowest = { name, millis }
  counts[finding._tag] += 1
  if (finding._tag === "Unreadable") {
    console.log(`${name} cannot be checked: ${finding.why}`)
    return
  }
  const { _tag, explanation } = finding.verdict
  if (finding._tag === "Wrong") console.log(`${name}: the verdict is wrong: ${_tag}`)
  if (finding._tag === "Undecided") console.log(`${name}: undecided, it exceeds the work limit`)
  if (explanation !== undefined && (isExplained || finding._tag === "Wrong")) {
    console.log(`${name}: ${explanation}\n`)
  }
}

function main(): void {
  const folder = values.dir
  const names = HistoryFiles.filesOf(folder)
  for (const name of names) judge(folder, name, values.explain)
  if (names.length === 0) console.log(`there is no history in ${folder}`)
  else console.log(`slowest: ${slowest.name}, ${Math.ceil(slowest.millis)} ms`)
}

try {
  main()
} catch (cause) {
  // This is a bad folder. An unreadable history is reported by `judge` instead.
  console.log(cause instanceof Error ? cause.message : String(cause))
  counts.Unreadable += 1
}
console.log(`${counts.Right} right, ${counts.Wrong} wrong, ${counts.Undecided} undecided`)
const { Right, ...others } = counts
process.exitCode = Right > 0 && Object.values(others).every((count) => count === 0) ? 0 : 1
