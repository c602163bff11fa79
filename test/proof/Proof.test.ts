/** The proof runs every claim and control, goes deeper with new seeds, and reports real results. */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { scriptsExist } from "../support/DocRules.ts"
import * as Claims from "./Claims.ts"
import * as Proof from "./Proof.ts"
import * as Runs from "./Runs.ts"
import { commandOf } from "./Table.ts"

const root = join(import.meta.dirname, "../..")
const anywhere = Claims.all.map(({ needs: _, ...claim }) => claim)

/** Each command takes one minute of the test clock. */
const collect = (claims: ReadonlyArray<Claims.Claim>, minutes: number) =>
  Proof.collect({
    ...{ claims, minutes, seed: 5, lanes: 1, folder: "folder", say: () => Effect.void },
    run: (line, logFile) =>
      Effect.as(TestClock.adjust("1 minute"), { line, logFile, code: 0, summary: "", output: "" })
  })

describe("`npm run proof`, which checks the guarantees that Sealog claims,", () => {
  it.effect(
    "runs each claim's check and its planted-bug control once, even if that exceeds the time budget",
    () =>
      Effect.gen(function* () {
        for (const { claim, control, runs } of yield* collect(anywhere, 1)) {
          expect(runs).toHaveLength(1)
          expect(control?.line).toEqual(claim.control?.line)
        }
      })
  )

  it.effect("uses the rest of its time budget to repeat the randomised checks with new seeds", () =>
    Effect.gen(function* () {
      const evidence = yield* collect(anywhere, 60)
      const runs = evidence.flatMap((entry) => entry.runs)
      const controlCount = evidence.filter(({ control }) => control !== undefined).length
      expect(runs.length + controlCount).toBe(60)
      expect(new Set(runs.map(({ line }) => line.join(" "))).size).toBe(runs.length)
      expect(new Set(runs.map(({ logFile }) => logFile)).size).toBe(runs.length)
      for (const { claim, runs } of evidence) expect(runs.length > 1).toBe(claim.isSeeded)
    })
  )

  it.effect("skips a claim whose check needs a tool that is not installed", () =>
    Effect.gen(function* () {
      const needs = { what: "a tool", probe: ["sealog-no-such-tool"] }
      const [entry] = yield* collect([{ ...anywhere[0]!, needs }], 5)
      expect(entry).toMatchObject({ isPossible: false, runs: [], control: undefined })
    })
  )

  it("refers only to scripts and tests that exist, and has all its claims documented in proof.md", () => {
    const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"))
    const page = readFileSync(join(root, "docs/internals/proof.md"), "utf8")
    for (const { control, lineOf, name } of Claims.all) {
      const [script, ...flags] = lineOf(1, "folder")
      for (const line of [lineOf(1, "folder"), ...(control ? [control.line] : [])]) {
        expect(scriptsExist(scripts).report(name, commandOf(line))).toEqual([])
      }
      if (script === "test")
        expect(flags.filter((path) => !existsSync(join(root, path)))).toEqual([])
      expect(page).toContain(`\`${name}\``)
    }
  })
})

describe("`npm run proof`, with real child processes,", () => {
  it.live("records the exit code and the output of a check that fails", () =>
    Effect.gen(function* () {
      const logFile = join(yield* TemporaryDirectory.make("proof"), "log")
      const run = yield* Runs.run(["verify", "simulate", "--nodes", "4"], logFile)
      expect(run).toMatchObject({ code: 1, summary: "no counts" })
      expect(readFileSync(logFile, "utf8")).toMatch(
        /^\$ npm run -s verify -- simulate.*\n.*must be 3 or 5/
      )
    }).pipe(Effect.scoped)
  )

  it("checks only one claim with `--only known-bugs`, and prints that the claim holds", async () => {
    const { code, stderr, stdout } = await ProgramRun.runSource(
      "scripts/proof.ts",
      "--only",
      "known-bugs"
    )
    expect(code, stderr).toBe(0)
    expect(stdout).toMatch(/tests passed [1-9]\d*, failed 0, skipped 0/)
    expect(stdout).toMatch(/\nclaims 1, hold 1, failed 0, not tried 0\n$/)
  })
})
