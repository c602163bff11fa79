/**
 * Runs many seeds with operators, damage or expiry, or tells the story of one. Proof: `Operators.test.ts`.
 */
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { LivingThread } from "../campaign/LivingThread.ts"
import { findingsOf } from "../campaign/SimulateThread.ts"
import * as PlantedDamageBugs from "../damage/PlantedDamageBugs.ts"
import * as PlantedExpiryBugs from "../expiry/PlantedExpiryBugs.ts"
import * as Search from "../Search.ts"
import type { Finding } from "./OperatorWorker.ts"
import * as PlantedFaults from "./PlantedFaults.ts"
import { tasks } from "./Tasks.ts"

export type Mode = "operators" | "damage" | "expiry"

export interface Options extends Search.Run {
  readonly mode: Mode
  /** Without a count, one seed runs, and prints everything that happened. */
  readonly seeds: number | undefined
  readonly workers: number
  readonly bug: string | undefined
}

const seedsPerBatch = 50

export const plantedIn: Readonly<Record<Mode, typeof PlantedFaults.all>> = {
  operators: PlantedFaults.all,
  damage: PlantedDamageBugs.all,
  expiry: PlantedExpiryBugs.all
}

/** A bare seed runs with schedule 0. */
export type Thread = LivingThread<number | Search.Run, Finding>

export function threadOf(bug?: string, mode: Mode = "operators"): Thread {
  const all = plantedIn[mode]
  const edits = bug === undefined ? [] : all[bug]?.edits
  if (edits === undefined) throw new Error(`--bug must be one of ${Object.keys(all).join(", ")}`)
  return new LivingThread(pathToFileURL(join(import.meta.dirname, "OperatorWorker.ts")), {
    mode,
    edits: mode === "damage" ? [...PlantedDamageBugs.smallPages, ...edits] : edits
  })
}

/** Returns `undefined` if the seed has found nothing. */
export function failureOf(
  { isMismatch, schedule, seed, violation }: Finding,
  bug?: string,
  mode: Mode = "operators"
): string | undefined {
  if (violation === undefined && !isMismatch) return undefined
  const command = `npm run -s simulate -- --${mode} ${Search.flagsOf({ seed, schedule })}${bug ? ` --bug ${bug}` : ""}`
  return `seed ${seed}: ${violation ?? "not the same twice"}\n  again: ${command}`
}

/** Returns false if any seed failed. */
export async function run({
  bug,
  mode,
  schedule,
  seed,
  seeds,
  workers
}: Options): Promise<boolean> {
  const threads = Array.from({ length: workers }, () => threadOf(bug, mode))
  const reached = new Map<string, number>()
  let [count, violations, mismatches] = [0, 0, 0]
  try {
    while (count < (seeds ?? 1)) {
      const length = Math.min((seeds ?? 1) - count, seedsPerBatch)
      for (const finding of await findingsOf(
        Array.from({ length }, (_, at) => ({ seed: seed + count + at, schedule })),
        threads
      )) {
        if (seeds === undefined) console.log(finding.log.join("\n"))
        const failure = failureOf(finding, bug, mode)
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
  const names =
    mode !== "operators"
      ? [...reached.keys()].filter((what) => !/ at \w*entry$/i.test(what)).sort()
      : [
          ...Object.keys(tasks),
          "clean audit",
          "clean check",
          "purge",
          "compact",
          "nothing was done",
          "status names a command"
        ]
  const counts = names.map((name) => `${name} ${reached.get(name) ?? 0}`)
  console.log(`seeds that reached: ${counts.join(", ")}`)
  console.log(
    `seeds ${count}, violations ${violations}, replay mismatches ${mismatches}, pairs of step and fault ${aimedCount}`
  )
  return violations === 0 && mismatches === 0
}
