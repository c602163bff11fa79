/**
 * Tests `npm run verify -- simulate`: its last line, its exit code, its failure reports, and resuming a
 * stopped campaign. Uses real processes, with as few seeds as possible.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Arguments from "./campaign/Arguments.ts"
import * as Failure from "./campaign/Failure.ts"
import * as Replay from "./campaign/Replay.ts"
import type { Finding } from "./campaign/Seed.ts"
import * as StateFile from "./campaign/StateFile.ts"
import * as Totals from "./campaign/Totals.ts"
import * as Program from "./Program.ts"
import { cells, states } from "./Simulation.ts"

const script = BuiltPrograms.pathOf("scripts/verify/simulate.ts")

const run = (...args: ReadonlyArray<string>) => {
  const { status, stderr, stdout } = spawnSync(process.execPath, [script, ...args], {
    encoding: "utf8"
  })
  const lines = stdout.trimEnd().split("\n")
  return { status, stderr, stdout, lines, lastLine: lines.at(-1) }
}

const lastLine =
  /^seeds (\d+), violations (\d+), replay mismatches (\d+), faults (\d+) kinds, unreached (\d+)$/
const countsOf = (line: string | undefined) =>
  lastLine
    .exec(line ?? "")
    ?.slice(1)
    .map(Number)

const stateFile = () => {
  const folder = mkdtempSync(join(tmpdir(), "sealog-simulate-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return join(folder, "state.json")
}

/** Every seed reveals this bug, without any fault: one node skips every fifth write. */
const bug = "leavesOutEntry"

/** Checks that the output lists exactly what it counts as unreached. */
const expectNothingHidden = (lines: ReadonlyArray<string>) => {
  const [, , , kinds, unreached] = countsOf(lines.at(-1))!
  const counted = new Map(lines[0]!.split(", ").map((each) => each.split(" ") as [string, string]))
  const isReached = (what: string) => Number(counted.get(what) ?? 0) > 0
  expect(kinds).toBe(Program.kinds.filter(isReached).length)
  expect(kinds).toBeGreaterThan(0)
  const never = lines.at(-2)!.replace("never reached: ", "").split(", ")
  expect(never.length).toBe(unreached)
  const possible = new Set([...Program.kinds, ...states, ...cells.map(({ name }) => name)])
  expect(never.filter((what) => !possible.has(what) || isReached(what))).toEqual([])
}

describe("`npm run verify -- simulate` over several seeds", () => {
  it("succeeds if no invariant is violated, lists the states that it never reached, and can be resumed", () => {
    const whole = run("--seeds", "2", "--seed", "35")
    expect(whole.status).toBe(0)
    expect(countsOf(whole.lastLine)!.slice(0, 3)).toEqual([2, 0, 0])
    expectNothingHidden(whole.lines)

    const file = stateFile()
    const first = run("--seeds", "1", "--seed", "35", "--resume", file)
    expect(countsOf(first.lastLine)!.slice(0, 3)).toEqual([1, 0, 0])
    // Skipped or repeated seeds would change the reached counts.
    expect(run("--seeds", "2", "--seed", "35", "--resume", file).stdout).toBe(whole.stdout)
    // If more seeds are done than requested, the output counts all of them.
    const done = run("--seeds", "1", "--seed", "35", "--resume", file)
    expect(done).toMatchObject({ status: 0, stdout: whole.stdout })
    const other = run("--seeds", "2", "--seed", "7", "--resume", file)
    expect(other).toMatchObject({ status: 1, stdout: "" })
    expect(other.stderr).toMatch(
      /^simulate: .* belongs to another campaign, --seed 35 --nodes 3: .*\n$/
    )
  })

  it("fails if an invariant is violated, even when resumed, and prints the command that reproduces the violation", () => {
    const file = stateFile()
    const whole = run("--seeds", "2", "--seed", "1", "--bug", bug)
    expect(whole.status).toBe(1)
    expect(countsOf(whole.lastLine)!.slice(0, 3)).toEqual([2, 2, 0])
    const again = `npm run -s verify -- simulate --seed 2 --nodes 3 --bug ${bug}`
    expect(whole.lines).toContain(`  again: ${again}`)
    const enough = whole.lines.find((line) => line.endsWith(`${again} --only none`))
    expect(enough).toMatch(/^ {2}none of \d+ faults is needed: npm/)
    run("--seeds", "1", "--seed", "1", "--bug", bug, "--resume", file)
    const resumed = run("--seeds", "2", "--seed", "1", "--bug", bug, "--resume", file)
    expect(resumed.status).toBe(1)
    expect(resumed.stdout).toBe(whole.stdout)
  })

  it("refuses to resume from a progress file that is invalid or was written with other options", () => {
    const file = stateFile()
    writeFileSync(file, '{"seed":1,')
    const campaign = { seed: 1, nodes: 3, bug: undefined }
    expect(() => StateFile.read(file, campaign)).toThrow(/is not a campaign's progress file/)
    StateFile.write(file, campaign, { totals: Totals.none, failures: [] })
    expect(StateFile.read(file, campaign)).toEqual({ totals: Totals.none, failures: [] })
    for (const other of [{ seed: 2 }, { nodes: 5 }, { bug }]) {
      expect(() => StateFile.read(file, { ...campaign, ...other })).toThrow(
        /belongs to another campaign/
      )
    }
  })
})

describe("`npm run verify -- simulate` with a single seed", () => {
  it("succeeds if no invariant is violated, and ends with the summary line", () => {
    const { lastLine, lines, status } = run("--seed", "38")
    expect(status).toBe(0)
    expect(lines.at(-2)).toBe("nothing is violated")
    expect(countsOf(lastLine)!.slice(0, 3)).toEqual([1, 0, 0])
  })

  it("exits with 1 on a violation, and prints a command that reproduces it with the fewest faults", () => {
    const { lastLine, lines, status } = run("--seed", "2", "--bug", bug)
    expect(status).toBe(1)
    expect(countsOf(lastLine)!.slice(0, 3)).toEqual([1, 1, 0])
    const enough = lines.find((line) => line.includes("faults is needed: "))
    // The printed command reproduces the violation.
    const printedArgs = enough!.split(" -- simulate ")[1]!.split(" ")
    expect(printedArgs.slice(-2)).toEqual(["--only", "none"])
    const again = run(...printedArgs)
    expect(again.status).toBe(1)
    expect(countsOf(again.lastLine)!.slice(0, 2)).toEqual([1, 1])
    const invariants = [lines, again.lines].map((each) => / I\d+: /.exec(each.join("\n"))?.[0])
    expect(invariants[0]).toBe(invariants[1])
  })

  it("refuses --only with a fault index beyond the faults that the seed plans", () => {
    const beyond = () => Replay.replay({ seed: 38, nodes: 3, only: [999] })
    expect(beyond).toThrow(/^--only 999: the faults of this seed are 0 to \d+$/)
  })
})

describe("the simulator's report of a failed seed", () => {
  const finding: Finding = {
    seed: 7,
    violation: "I1: two leaders in term 3",
    isMismatch: false,
    kept: [1, 4],
    reached: [["crash", 2]],
    traceHash: 1,
    steps: 1,
    acknowledged: 0,
    reads: 0
  }

  it("has the violated invariant, the command that reproduces it, and the fewest faults that cause it", () => {
    const { faults } = Program.drawn(7, 5)
    const again = "npm run -s verify -- simulate --seed 7 --nodes 5"
    expect(Failure.textsOf({ seed: 7, nodes: 5 }, finding)).toEqual([
      [
        "seed 7: I1: two leaders in term 3",
        `  again: ${again}`,
        `  2 of ${faults.length} faults are enough: ${again} --only 1,4`,
        `  ${Program.text(faults[1]!)}`,
        `  ${Program.text(faults[4]!)}`
      ].join("\n")
    ])
  })

  it("names a seed that gives different results in two runs, and counts that as a failure", () => {
    const mismatch = { ...finding, violation: undefined, isMismatch: true, kept: [] }
    expect(Failure.textsOf({ seed: 7, nodes: 3 }, mismatch)).toEqual([
      "seed 7: two runs differ; again: npm run -s verify -- simulate --seed 7 --nodes 3"
    ])
    const totals = Totals.withFinding(Totals.none, mismatch)
    expect(Totals.isGood(totals)).toBe(false)
    expect(countsOf(Totals.lastLineOf(totals))!.slice(0, 4)).toEqual([1, 0, 1, 1])
  })
})

describe("the simulator's command line", () => {
  it("reports invalid flags with one line on stderr and exit code 1", () => {
    const { status, stderr, stdout } = run("--seed", "2", "--only")
    expect([status, stdout]).toEqual([1, ""])
    expect(stderr).toMatch(/^simulate: .*--only.*\n$/)
  })

  it.each<[string, RegExp]>([
    ["--seeds 0", /--seeds must be a whole number of at least 1/],
    ["--seed -1", /--seed/],
    ["--seed 1e3", /--seed must be a whole number/],
    ["--nodes 4", /--nodes must be 3 or 5/],
    ["--workers 0 --seeds 1", /--workers must be/],
    ["--only 3,x", /--only must be none, or positions of faults/],
    ["--only 3 --seeds 2", /--only works only with a single seed/],
    ["--schedule 3 --seeds 2", /--schedule works only with a single seed/],
    ["--resume f", /--resume needs --seeds/],
    ["--resume f --seeds 2 --planted", /--resume needs --seeds/],
    ["--bug none", /none is not a planted bug/],
    ["--planted --bug none", /none is not a planted bug/]
  ])("refuses invalid arguments: %s", (args, message) => {
    const pairs = args
      .split("--")
      .slice(1)
      .map((flag) => flag.trim().split(" "))
    const values = Object.fromEntries(pairs.map(([name, value = true]) => [name, value]))
    expect(() => Arguments.of(values)).toThrow(message)
  })

  it("parses valid flags into the options for replaying a seed or searching for a planted bug", () => {
    expect(Arguments.of({ seed: "4", schedule: "2", only: "0,3" })).toEqual({
      _tag: "Replay",
      options: { seed: 4, schedule: 2, nodes: 3, bug: undefined, only: [0, 3] }
    })
    expect(Arguments.of({ only: "none" })).toMatchObject({ options: { seed: 1, only: [] } })
    expect(Arguments.of({ planted: true, bug })).toMatchObject({
      _tag: "Planting",
      options: { bug, seedsMax: 2_000 }
    })
  })
})
