/** Runs many seeds with operators, or tells the story of one. Proof: `Operators.test.ts`. */
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { LivingThread } from "../campaign/LivingThread.ts"
import { findingsOf } from "../campaign/SimulateThread.ts"
import type { Finding } from "./OperatorWorker.ts"
import * as PlantedFaults from "./PlantedFaults.ts"
import { tasks } from "./Tasks.ts"

export interface Options {
  readonly seed: number
  /** Without a count, one seed runs, and prints everything that happened. */
  readonly seeds: number | undefined
  readonly workers: number
  readonly bug: string | undefined
}

const seedsPerBatch = 50

export function threadOf(bug?: string): LivingThread<number, Finding> {
  const edits = bug === undefined ? [] : PlantedFaults.all[bug]?.edits
  if (edits === undefined)
    throw new Error(`--bug must be one of ${Object.keys(PlantedFaults.all).join(", ")}`)
  return new LivingThread(pathToFileURL(join(import.meta.dirname, "OperatorWorker.ts")), edits)
}

/** Returns `undefined` if the seed has found nothing. */
export function failureOf(
  { isMismatch, seed, violation }: Finding,
  bug?: string
): string | undefined {
  if (violation === undefined && !isMismatch) return undefined
  const command = `npm run -s simulate -- --operators --seed ${seed}${bug ? ` --bug ${bug}` : ""}`
  return `seed ${seed}: ${violation ?? "not the same twice"}\n  again: ${command}`
}

/** Returns false if any seed failed. */
export async function run({ bug, seed, seeds, workers }: Options): Promise<boolean> {
  const threads = Array.from({ length: workers }, () => threadOf(bug))
  const reached = new Map<string, number>()
  let [count, violations, mismatches] = [0, 0, 0]
  try {
    while (count < (seeds ?? 1)) {
      const length = Math.min((seeds ?? 1) - count, seedsPerBatch)
      for (const finding of await findingsOf(
        Array.from({ length }, (_, at) => seed + count + at),
        threads
      )) {
        if (seeds === undefined) console.log(finding.log.join("\n"))
        const failure = failureOf(finding, bug)
        if (failure !== undefined) console.log(failure)
        for (const what of finding.reached) reached.set(what, (reached.get(what) ?? 0) + 1)
        violations += Number(finding.violation !== undefined)
        mismatches += Number(finding.isMismatch)
        count += 1
      }
    }
  } finally {
    for (const thread of threads) thread.end()
  }
  const aimedCount = [...reached.keys()].filter((what) => what.includes(" at ")).length
  const counts = [
    ...Object.keys(tasks),
    "clean audit",
    "nothing was done",
    ...["purge", "compact"],
    "status names a command"
  ].map((name) => `${name} ${reached.get(name) ?? 0}`)
  console.log(`seeds that reached: ${counts.join(", ")}`)
  console.log(
    `seeds ${count}, violations ${violations}, replay mismatches ${mismatches}, pairs of step and fault ${aimedCount}`
  )
  return violations === 0 && mismatches === 0
}
