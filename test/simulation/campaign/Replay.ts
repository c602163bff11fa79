/** Replays one seed and prints its faults, the states that it reached, and its violation. */
import * as Program from "../Program.ts"
import * as Shrink from "../Shrink.ts"
import * as Failure from "./Failure.ts"
import * as Seed from "./Seed.ts"
import * as Totals from "./Totals.ts"

/** Returns false if the seed violates an invariant or its two runs differ. */
export function replay(request: Seed.Asked): boolean {
  const whole = Seed.programOf(request)
  const outOfRange = request.only?.find((at) => at >= whole.faults.length)
  if (outOfRange !== undefined) {
    throw new Error(
      `--only ${outOfRange}: the faults of this seed are 0 to ${whole.faults.length - 1}`
    )
  }
  const { faults, mode, spares } =
    request.only === undefined ? whole : Shrink.only(whole, request.only)
  console.log(`seed ${request.seed}, ${request.nodes} nodes and ${spares} that may join, ${mode}`)
  for (const fault of faults) console.log(Program.text(fault))
  const finding = Seed.findingOf(request)
  const { acknowledged, isMismatch, reached, reads, steps, traceHash, violation } = finding
  console.log(reached.map(([what, count]) => `${what} ${count}`).join(", "))
  console.log(`${steps} steps, ${acknowledged} writes acknowledged, ${reads} reads`)
  console.log(
    `trace ${traceHash.toString(16)}, ${isMismatch ? "TWO RUNS DIFFER" : "identical in two runs"}`
  )
  if (violation === undefined) console.log("nothing is violated")
  for (const text of Failure.textsOf(request, finding)) console.log(text)
  const totals = Totals.withFinding(Totals.none, finding)
  console.log(Totals.lastLineOf(totals))
  return Totals.isGood(totals)
}
