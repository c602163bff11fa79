/** The options, results and output lines that the scenarios of `npm run -s bench -- cluster` share. */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { Stretch } from "./Callers.ts"

export interface Options {
  readonly callers: number
  /** The duration of a round, or of a measured interval. */
  readonly seconds: number
  readonly rounds: number
  /** The warm-up before any measurement, which lets the JIT compile the code. */
  readonly warmSeconds: number
  readonly writes: number
  /** The `main.js` of other builds. Not every scenario uses them. */
  readonly beside: ReadonlyArray<string>
}

/** Prints a line of the text report. With `--json` it does nothing. */
export type Tell = (line: string) => Effect.Effect<void>

/** Every scenario returns these fields in addition to its own measurements. */
export interface Found {
  /** The number of calls that failed even though their client retries. It must be 0. */
  readonly errors: number
  readonly firstFailure: string | undefined
}

export class CallsFailed extends Data.TaggedError("CallsFailed")<Found> {
  override get message() {
    return `${this.errors} calls have failed, the first one: ${this.firstFailure}`
  }
}

/** Fails if a call has failed in any of the compared setups. */
export function failOnErrors(
  results: ReadonlyArray<{ readonly name: string; readonly errors: number }>
): Effect.Effect<void, CallsFailed> {
  const first = results.find(({ errors }) => errors > 0)
  if (first === undefined) return Effect.void
  const errors = results.reduce((sum, result) => sum + result.errors, 0)
  return Effect.fail(new CallsFailed({ errors, firstFailure: `at ${first.name}` }))
}

/** `reference` is the rate, in calls per second, to compare the interval with. */
export const lineOf = (name: string, stretch: Stretch, reference: number): string => {
  const { longestSilenceMillis, p99Millis, perSecond } = stretch
  const ratio = (perSecond / reference).toFixed(2)
  return `  ${name}: ${perSecond.toFixed(0)}/s (${ratio}), p99 ${p99Millis.toFixed(1)} ms, at most ${longestSilenceMillis.toFixed(0)} ms without an answer`
}
