/** A thread that runs seeds one after another, and a function that spreads seeds over such threads. */
import { pathToFileURL } from "node:url"
import * as BuiltPrograms from "../../support/BuiltPrograms.ts"
import { LivingThread } from "./LivingThread.ts"
import type { Finding } from "./Seed.ts"
import type { Assignment } from "./SimulateWorker.ts"

export class SimulateThread extends LivingThread<number, Finding> {
  constructor(assignment: Assignment) {
    super(
      pathToFileURL(BuiltPrograms.pathOf("test/simulation/campaign/SimulateWorker.ts")),
      assignment
    )
  }
}

/** Runs each seed on the next free thread. Returns the findings sorted by seed. */
export async function findingsOf<Task, Found extends { readonly seed: number }>(
  seeds: ReadonlyArray<Task>,
  threads: ReadonlyArray<LivingThread<Task, Found>>
): Promise<ReadonlyArray<Found>> {
  const findings: Array<Found> = []
  let next = 0
  const work = async (thread: LivingThread<Task, Found>) => {
    for (let at = next++; at < seeds.length; at = next++) {
      findings.push(await thread.answer(seeds[at]!))
    }
  }
  await Promise.all(threads.map(work))
  return findings.toSorted((a, b) => a.seed - b.seed)
}
