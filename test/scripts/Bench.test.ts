/** `npm run -s bench` runs the commands of the performance page, and reports those that fail. */
import { readFileSync } from "node:fs"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as Steps from "../../scripts/processes/Steps.ts"

const page = readFileSync("docs/reference/performance.md", "utf8")

it("every section of the performance page has a command, and each command names a benchmark", () => {
  const steps = Steps.parse(page)
  expect([...new Set(steps.map(({ section }) => section))]).toEqual(page.match(/(?<=^## ).*/gm))
  // `test/docs.test.ts` checks that the names exist.
  for (const { command } of steps) {
    expect(command).toMatch(/^npm run -s bench -- (?!all\b)[a-z][\w-]*( [\w.-]+)*$/)
  }
})

it("the performance page and the index of the benchmarks name only one release", () => {
  const text = `${page}${readFileSync("bench/README.md", "utf8")}`
  expect([...new Set(text.match(/(?<!etcd |Vault )\b\d+\.\d+\.\d+\b/g))]).toHaveLength(1)
})

it.live("a run goes on after a failed step, and then fails with the failed commands", () =>
  Effect.gen(function* () {
    const lines: Array<string> = []
    const steps = ["false", "./absent", "true"].map((command) => ({ section: "Pauses", command }))
    const say = (line: string) => Effect.sync(() => void lines.push(line.trim()))
    const { commands } = yield* Effect.flip(Steps.run(steps, say))
    expect(commands).toEqual(["false", "./absent"])
    expect(lines.map((line) => line.replace(/ after \d+ min \d+ s; .* in all$/, ""))).toEqual([
      "[1/3] Pauses: false",
      "[1/3] FAILED (exit code 1)",
      "[2/3] Pauses: ./absent",
      "[2/3] FAILED (spawn ./absent ENOENT)",
      "[3/3] Pauses: true",
      "[3/3] done"
    ])
    yield* Steps.run(steps.slice(2), say)
  })
)

it("without etcd and Go on the PATH, the command names both, and measures nothing", async () => {
  const line = ["scripts/dispatch.ts", "bench"]
  const { code, stderr, stdout } = await ProgramRun.run(process.execPath, line, {
    variables: { PATH: import.meta.dirname }
  })
  expect(stderr).toMatch(/nothing was measured.*\n.*no etcd on the PATH.*\n.*install golang-go/)
  expect({ code, stdout }).toEqual({ code: 1, stdout: "" })
})
