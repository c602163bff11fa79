/** Runs `npm run demo -- --json`, and checks the one-line JSON report. */
import { execFile } from "node:child_process"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"

const program = BuiltPrograms.pathOf("scripts/demo.ts")

interface RunResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

const run = Effect.callback<RunResult>((resume) => {
  const child = execFile(process.execPath, [program, "--json"], (_, stdout, stderr) =>
    resume(Effect.succeed({ code: child.exitCode, stdout, stderr }))
  )
  return Effect.sync(() => child.kill("SIGTERM"))
})

describe("npm run demo -- --json", () => {
  it.live("cuts a cluster over under load, and survives a killed node and a wrong KEK", () =>
    Effect.gen(function* () {
      const { code, stderr, stdout } = yield* run
      assert.strictEqual(code, 0, stderr)
      assert.match(stdout, /^[^\n]+\n$/, "progress goes to stderr")
      const report = JSON.parse(stdout)
      assert.deepInclude(report, {
        ...{ phase: 2, nodes: 3, clientErrors: 0, refused: 0, lost: 0, wrong: 0, twice: 0 },
        ...{ controlFound: true, canaryInLog: false, canaryInState: false, misplacedEntries: 0 },
        ...{ wasAlreadyActiveOnRetry: true, wrongKekRefused: true, learnerCaughtUp: true },
        ...{ dryRunAccepted: true, statesEqual: true, isControlReadable: true }
      })
      assert.lengthOf(report.inClear, 3)
      for (const { after, before } of report.inClear) {
        assert.isAbove(before.values, 0)
        assert.isTrue(before.hasControl)
        assert.deepStrictEqual(after, {
          ...{ entries: 0, values: 0, results: 0, names: 0 },
          ...{ hasControl: false, hasName: false }
        })
        assert.strictEqual(before.hasName, before.names > 0, "the audit agrees with the search")
      }
      assert.include(stderr, `the raw files for the name ${report.searchedName}:`)
      assert.match(
        stderr,
        /\n {2}before {3}found on n\d.*\n {2}after {4}found on no node, not even .*\n$/
      )
      assert.isAbove(report.cutoverIndex, 0)
      assert.isAtLeast(report.acknowledged, 2_000)
      assert.isAtLeast(report.acknowledgedBeforeCutover, 500)
      assert.isAtLeast(report.acknowledgedAfterCutover, 500)
      assert.isAtLeast(report.leaderChanges, 1)
      assert.isAbove(report.barrierClosedMillis, 0)
      assert.isAbove(report.pauseMillisMax, 0)
      assert.match(stderr, /dry run of the cutover: n\d ok, n\d ok, n\d ok; still phase 1/)
      assert.match(stderr, /killed with SIGKILL right after the marker/)
      assert.match(stderr, /under the wrong KEK: exit code 1, sealog: /)
      assert.match(stderr, /it installed a snapshot and caught up/)
    })
  )
})
