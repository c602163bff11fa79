/**
 * `npm run check`: types, lint and format, and the house rules of `test/tidy.test.ts`.
 *
 * The compiler checks the source, the scripts, the benchmarks and the examples, and then the tests that
 * assert types. `npm run build` checks the declarations.
 *
 * Every stage runs even if an earlier stage failed. The output ends with one line per stage, either
 * `check: <stage> passed` or `check: <stage> failed`. `.ci/run` counts these lines.
 */
import { spawnSync } from "node:child_process"

// Each further checker would compute Effect's types again, and keep its own copy of them.
const oneChecker = ["--checkers", "1"]

const stages = [
  ["types", "tsc", ["-p", "tsconfig.check.json", ...oneChecker]],
  ["type-tests", "tsc", ["-p", "tsconfig.type-tests.json", ...oneChecker]],
  ["page", "tsc", ["--noEmit", "-p", "src/layers/http/page"]],
  ["lint", "biome", ["check", "--error-on-warnings", "."]],
  ["tidy", "vitest", ["run", "test/tidy.test.ts"]]
]

const verdicts = stages.map(([stage, command, commandArguments]) => {
  console.log(`\n> ${stage}: ${command} ${commandArguments.join(" ")}`)
  const { status, signal, error } = spawnSync(command, commandArguments, { stdio: "inherit" })
  if (error !== undefined) console.error(`cannot run ${command}: ${error.message}`)
  // Ctrl-C stops the whole check, not only this stage.
  if (signal === "SIGINT" || signal === "SIGTERM") process.exit(1)
  return [stage, status === 0]
})

console.log("")
for (const [stage, passed] of verdicts) {
  console.log(`check: ${stage} ${passed ? "passed" : "failed"}`)
}
process.exit(verdicts.every(([, passed]) => passed) ? 0 : 1)
