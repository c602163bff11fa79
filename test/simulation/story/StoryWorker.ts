/** The thread of the story. It loads the product from its sources, with a planted fault. */
import crypto from "node:crypto"
import {
  enableCompileCache,
  flushCompileCache,
  registerHooks,
  syncBuiltinESMExports
} from "node:module"
import { parentPort, workerData } from "node:worker_threads"
import type { Edit } from "../operators/PlantedFaults.ts"
import type { Run } from "../Search.ts"
import type { Report } from "./Story.ts"

export interface Finding extends Report, Run {
  readonly isMismatch: boolean
}

/** One seed in this many runs twice, to show that runs repeat. */
const replayedOnceIn = 11

const edits = new Set(workerData.edits as ReadonlyArray<Edit>)
registerHooks({
  load: (url, context, next) => {
    const module = next(url, context)
    for (const edit of edits) {
      if (!url.endsWith(`/src/${edit.file}`) || !String(module.source).includes(edit.from)) continue
      module.source = String(module.source).replace(edit.from, edit.to)
      edits.delete(edit)
    }
    return module
  }
})
enableCompileCache()
const { simulate } = await import("./Story.ts")
flushCompileCache()
for (const { file, from } of edits)
  throw new Error(`cannot plant the fault: ${file} lacks "${from}"`)

// A run creates thousands of expected errors, so only a replay gets their stack traces.
if (!workerData.options.isReplay) Error.stackTraceLimit = 0

/** A client draws its session ids from `node:crypto`. Their order decides which row a damage hits. */
function simulateSeeded(run: Run): Report {
  let count = 0
  crypto.randomBytes = (outputLength: number) =>
    crypto.createHash("shake128", { outputLength }).update(`${run.seed} ${count++}`).digest()
  syncBuiltinESMExports()
  return simulate(run, workerData.options)
}

parentPort?.on("message", (run: Run) => {
  const report = simulateSeeded(run)
  const isMismatch =
    run.schedule === 0 &&
    run.seed % replayedOnceIn === 0 &&
    simulateSeeded(run).traceHash !== report.traceHash
  parentPort?.postMessage({ ...report, ...run, isMismatch } satisfies Finding)
})
