/** The worker thread of the search for planted bugs. It runs one seed at a time, with or without a bug. */
import { parentPort, workerData } from "node:worker_threads"
import * as Catching from "../Catching.ts"

export interface Task {
  readonly seed: number
  /** If absent, the worker only measures the seed's length without a bug. */
  readonly bug?: string
}

export interface Answer {
  /** Turns of the scheduler. */
  readonly steps: number
  readonly caught?: Catching.Measured | undefined
}

// A run creates thousands of expected errors, so skip their stack traces.
Error.stackTraceLimit = 0

const { nodes } = workerData as { nodes: number }

function answerTo({ bug, seed }: Task): Answer {
  if (bug === undefined) return { steps: Catching.soundStepsOf({ seed, nodes }) }
  const caught = Catching.caughtBy(bug, { seed, nodes })
  return { steps: caught?.steps ?? 0, caught }
}

parentPort?.on("message", (task: Task) => parentPort?.postMessage(answerTo(task)))
