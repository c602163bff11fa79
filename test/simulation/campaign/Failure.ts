/**
 * Formats a failure: the violation, the command that reproduces it, and the fewest faults that still cause
 * it. Proof: `test/simulation/SimulateCommand.test.ts`.
 */
import * as Program from "../Program.ts"
import * as Search from "../Search.ts"
import * as Seed from "./Seed.ts"

/** Returns the command that runs exactly this seed. An empty list of faults is written as `none`. */
export function commandOf({ bug, nodes, only, ...run }: Seed.Asked): string {
  const planted = bug === undefined ? "" : ` --bug ${bug}`
  const faults = only && ` --only ${only.length === 0 ? "none" : only}`
  return `npm run -s verify -- simulate ${Search.flagsOf(run)} --nodes ${nodes}${planted}${faults ?? ""}`
}

/** Returns one text for a replay mismatch and one for a violation, where they occurred. */
export const textsOf = (request: Seed.Asked, finding: Seed.Finding): ReadonlyArray<string> => [
  ...(finding.isMismatch ? [mismatchOf(request)] : []),
  ...(finding.violation === undefined ? [] : [violationOf(request, finding)])
]

const mismatchOf = (request: Seed.Asked): string =>
  `seed ${request.seed}: two runs differ; again: ${commandOf(request)}`

function violationOf(request: Seed.Asked, { kept, violation }: Seed.Finding): string {
  const { faults } = Seed.programOf(request)
  const enough = kept.length === 0 ? `none of ${faults.length} faults is needed` : undefined
  return [
    `seed ${request.seed}: ${violation}`,
    `  again: ${commandOf(request)}`,
    `  ${enough ?? `${kept.length} of ${faults.length} faults are enough`}: ` +
      commandOf({ ...request, only: kept }),
    ...kept.map((at) => `  ${Program.text(faults[at]!)}`)
  ].join("\n")
}
