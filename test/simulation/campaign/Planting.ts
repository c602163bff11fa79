/** Prints, for each planted bug, the command of a run that catches it. */
import type * as Catching from "../Catching.ts"
import * as PlantedBugs from "../PlantedBugs.ts"
import type * as Search from "../Search.ts"
import * as Failure from "./Failure.ts"
import { LivingThread } from "./LivingThread.ts"

export interface Options extends Omit<Catching.Task, "bug"> {
  readonly workers: number
  /** Restricts the search to this bug. */
  readonly bug: string | undefined
}

const worker = new URL("./PlantingWorker.ts", import.meta.url)

type Thread = LivingThread<Catching.Task, Search.Run | undefined>

/** Returns false if a bug survives. */
export async function search({ bug: onlyBug, workers, ...task }: Options): Promise<boolean> {
  const bugs = onlyBug === undefined ? Object.keys(PlantedBugs.all) : [onlyBug]
  const length = Math.min(workers, bugs.length)
  const threads = Array.from({ length }, (): Thread => new LivingThread(worker, undefined))
  const remaining = bugs.values()
  let caughtCount = 0
  const work = async (thread: Thread) => {
    for (const bug of remaining) {
      const run = await thread.answer({ ...task, bug })
      if (run !== undefined) caughtCount += 1
      const command = run && Failure.commandOf({ ...run, nodes: task.nodes, bug })
      console.log(`${bug}: ${command ?? "survives"}`)
    }
  }
  try {
    await Promise.all(threads.map(work))
  } finally {
    for (const thread of threads) thread.end()
  }
  console.log(`planted ${bugs.length}, caught ${caughtCount}`)
  return caughtCount === bugs.length
}
