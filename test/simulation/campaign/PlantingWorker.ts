/** The worker thread of the search for planted bugs. It searches for one bug at a time. */
import { parentPort } from "node:worker_threads"
import * as Catching from "../Catching.ts"

// A run creates thousands of expected errors, so skip their stack traces.
Error.stackTraceLimit = 0

parentPort?.on("message", async (task: Catching.Task) =>
  parentPort?.postMessage(await Catching.search(task))
)
