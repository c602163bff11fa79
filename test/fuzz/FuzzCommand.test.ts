/**
 * Tests `npm run verify -- fuzz`: its last line, its exit code, and the command that reproduces a finding.
 */
import { spawnSync } from "node:child_process"
import { expect, it } from "vitest"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"

const script = BuiltPrograms.pathOf("scripts/verify/fuzz.ts")

const run = (...args: ReadonlyArray<string>) => {
  const { status, stdout } = spawnSync(process.execPath, [script, ...args], { encoding: "utf8" })
  return { status, lines: stdout.trimEnd().split("\n") }
}
const emptySummary = "inputs 0, decoders 0, crashes 0, hangs 0, untyped 0"

it("the fuzz command exits with 0 if it finds no bug", () => {
  const { lines, status } = run("--decoder", "endpoint", "--inputs", "50")
  expect(lines[0]).toMatch(/^endpoint: 50 inputs, \d+ accepted, \d+ verdicts$/)
  expect(lines.slice(1)).toEqual(["inputs 50, decoders 1, crashes 0, hangs 0, untyped 0"])
  expect(status).toBe(0)
})

it("the fuzz command exits with 1 if it finds a bug, and prints a command that reproduces it", () => {
  const { lines, status } = run("--decoder", "throws", "--inputs", "200", "--seed", "3")
  // The run stops after a number of findings, and counts the inputs up to that point.
  const [, inputs] = /^throws: (\d+) inputs, /.exec(lines[0]!)!
  expect(Number(inputs)).toBeGreaterThan(0)
  const lastLine = `^inputs ${inputs}, decoders 1, crashes [1-9]\\d*, hangs 0, untyped 0$`
  expect(lines.at(-1)).toMatch(new RegExp(lastLine))
  expect(status).toBe(1)
  // The first finding consists of its description, its bytes and its command.
  const isCommand = (line: string) => line.includes("npm run -s verify -- fuzz ")
  const until = lines.findIndex(isCommand) + 1
  const reproduceArguments = lines[until - 1]!.split(" -- fuzz ")[1]!.split(" ")
  expect(run(...reproduceArguments).lines.slice(1, until)).toEqual(lines.slice(1, until))
})

it.each([
  ["--decoder", "nobody", /^--decoder must be one of .*endpoint/],
  ["--inputs", "0", /^--inputs must be at least 1$/]
] as const)(
  "the fuzz command refuses the invalid option %s %s with a one-line error",
  (option, value, sentence) => {
    const { lines, status } = run(option, value)
    expect(lines[0]).toMatch(sentence)
    expect(lines.slice(1)).toEqual([emptySummary])
    expect(status).toBe(1)
  }
)
