/** Runs many seeds for a test, and formats their violations. */
import { availableParallelism } from "node:os"
import * as Failure from "./campaign/Failure.ts"
import type { Finding } from "./campaign/Seed.ts"
import { findingsOf, SimulateThread } from "./campaign/SimulateThread.ts"

/** Uses one thread per processor, but at most two, because other tests run at the same time. */
export const run = async (
  nodes: number,
  seeds: ReadonlyArray<number>
): Promise<ReadonlyArray<Finding>> => {
  const count = Math.min(2, availableParallelism())
  const threads = Array.from({ length: count }, () => new SimulateThread({ nodes, isOnce: true }))
  try {
    return await findingsOf(seeds, threads)
  } finally {
    for (const thread of threads) thread.end()
  }
}

/** Formats each violation with the fewest faults that reproduce it. */
export const violations = (
  nodes: number,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<string> =>
  findings.flatMap((finding) => Failure.textsOf({ seed: finding.seed, nodes }, finding))
