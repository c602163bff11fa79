/** Runs and times the shell lines that an operator would type, for the scenarios `start` and `bulk`. */
import { spawnSync } from "node:child_process"
import * as Effect from "effect/Effect"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import { summaryOf } from "../../test/support/Summary.ts"
import { CallsFailed } from "./Scenario.ts"

export const has = (program: string): boolean =>
  spawnSync("/bin/sh", ["-c", `command -v ${program}`]).status === 0

export type Step = Effect.Effect<unknown, CallsFailed>

/** Returns a function that runs a line in this folder and environment, and fails unless it exits with 0. */
export const make =
  (options: ProgramRun.Options) =>
  (line: string): Step =>
    Effect.flatMap(
      Effect.promise(() => ProgramRun.run("/bin/sh", ["-c", line], options)),
      ({ code, stderr }) =>
        code === 0
          ? Effect.void
          : Effect.fail(new CallsFailed({ errors: 1, firstFailure: `${line}: ${code} ${stderr}` }))
    )

export const millisOf = Effect.fnUntraced(function* (step: Step) {
  const startMillis = performance.now()
  yield* step
  return performance.now() - startMillis
})

export const medianOf = (millis: ReadonlyArray<number>): number =>
  Math.round(summaryOf(millis).median)
