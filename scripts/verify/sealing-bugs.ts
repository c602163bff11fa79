/**
 * `npm run -s verify -- sealing-bugs [--bug NAME]`: shows that the tests of encryption in a database
 * can fail.
 *
 * Plants each bug of `test/layers/node/SealingBugs.ts` in a copy of the checkout. The bug's scenario must
 * then fail on an assertion. The last line is `bugs N, missed N`.
 */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as SealingBugs from "../../test/layers/node/SealingBugs.ts"
import * as LongRun from "../processes/LongRun.ts"
import * as TemporaryDirectory from "../processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

class BugsMissed extends Data.TaggedError("BugsMissed")<{ readonly message: string }> {}

const root = join(import.meta.dirname, "../..")

const copyCheckout = Effect.map(TemporaryDirectory.make("sealing-bugs"), (copy) => {
  const filter = (path: string) => basename(path) !== "node_modules"
  for (const name of ["src", "test", "scripts", "package.json", "vitest.config.ts"]) {
    cpSync(join(root, name), join(copy, name), { recursive: true, filter })
  }
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"))
  return copy
})

const runScenarios = (copy: string, ...filter: ReadonlyArray<string>) =>
  LongRun.run(
    process.execPath,
    ["node_modules/vitest/vitest.mjs", "run", SealingBugs.testFile, ...filter],
    { cwd: copy }
  )

const isNoticed = Effect.fnUntraced(function* (copy: string, bug: SealingBugs.Bug) {
  const path = SealingBugs.pathOf(copy, bug)
  const original = readFileSync(path)
  writeFileSync(path, SealingBugs.plantedIn(copy, bug))
  const { code, output } = yield* runScenarios(copy, "-t", bug.noticedBy)
  writeFileSync(path, original)
  if (code === 1 && output.includes("AssertionError")) return true
  console.log(output)
  return false
})

const names = Object.keys(SealingBugs.all)

const command = Command.make(
  "sealing-bugs",
  {
    bug: Flag.Literals("bug", ["all", ...names]).pipe(
      Flag.withDefault("all"),
      Flag.withDescription("The bug to plant")
    )
  },
  Effect.fnUntraced(function* ({ bug }) {
    const copy = yield* copyCheckout
    const control = yield* runScenarios(copy)
    if (control.code !== 0) {
      const message = `the scenarios fail without a planted bug:\n${control.output}`
      return yield* new BugsMissed({ message })
    }
    const chosen = bug === "all" ? names : [bug]
    let missedCount = 0
    for (const name of chosen) {
      const wasNoticed = yield* isNoticed(copy, SealingBugs.all[name]!)
      if (!wasNoticed) missedCount += 1
      console.log(`${name}: ${wasNoticed ? "noticed" : "MISSED"}`)
    }
    console.log(`bugs ${chosen.length}, missed ${missedCount}`)
    if (missedCount > 0) return yield* new BugsMissed({ message: "a planted bug was missed" })
  }, Effect.scoped)
)

ScriptCommand.runMain(command)
