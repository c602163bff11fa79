/** The worker thread of a campaign. It runs each seed that it receives with the campaign's settings. */
import { parentPort, workerData } from "node:worker_threads"
import * as Seed from "./Seed.ts"

export type Assignment = Omit<Seed.Asked, "seed">

// A run creates thousands of expected errors, so skip their stack traces. A replay of the seed has them.
Error.stackTraceLimit = 0

const assignment = workerData as Assignment
parentPort?.on("message", (seed: number) =>
  parentPort?.postMessage(Seed.findingOf({ ...assignment, seed }))
)
