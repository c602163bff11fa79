/**
 * Saves a campaign's progress in a file, so that a stopped campaign can resume.
 *
 * A campaign must never count the seeds of another campaign. A stop during a write must never leave a
 * truncated file. Proof: `test/simulation/SimulateCommand.test.ts`.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import type { Totals } from "./Totals.ts"

/** Identifies a campaign. Campaigns that differ in any field cannot share a file. */
export interface Campaign {
  readonly seed: number
  readonly nodes: number
  readonly bug: string | undefined
}

export interface Progress {
  /** The totals of all finished seeds, from the first seed on. */
  readonly totals: Totals
  /** The output printed for the seeds that failed. */
  readonly failures: ReadonlyArray<string>
}

const Count = Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))

const StateJson = Schema.fromJsonString(
  Schema.Struct({
    seed: Count,
    nodes: Count,
    bug: Schema.optionalKey(Schema.String),
    /** Seeds below this one are done. */
    next: Count,
    violations: Count,
    mismatches: Count,
    reached: Schema.Record(Schema.String, Count),
    failures: Schema.optionalKey(Schema.Array(Schema.String))
  })
)

/** Returns `undefined` if the file does not exist. Throws if it is invalid or belongs to another campaign. */
export function read(path: string, { bug, nodes, seed }: Campaign): Progress | undefined {
  if (!existsSync(path)) return undefined
  const state = Option.getOrUndefined(
    Schema.decodeUnknownOption(StateJson)(readFileSync(path, "utf8"))
  )
  if (state === undefined || state.next < state.seed) {
    throw new Error(`${path} is not a campaign's progress file: use another file`)
  }
  if (state.seed !== seed || state.nodes !== nodes || state.bug !== bug) {
    const of = `--seed ${state.seed} --nodes ${state.nodes}`
    const planted = state.bug === undefined ? "" : ` --bug ${state.bug}`
    throw new Error(`${path} belongs to another campaign, ${of}${planted}: use another file`)
  }
  const { failures = [], mismatches, next, reached, violations } = state
  return { totals: { seeds: next - seed, violations, mismatches, reached }, failures }
}

export function write(path: string, campaign: Campaign, { failures, totals }: Progress): void {
  const { bug, nodes, seed } = campaign
  const { seeds, ...counts } = totals
  const state = { seed, nodes, bug, next: seed + seeds, ...counts, failures }
  const temporaryPath = `${path}.new`
  writeFileSync(temporaryPath, `${JSON.stringify(state)}\n`)
  renameSync(temporaryPath, path)
}
