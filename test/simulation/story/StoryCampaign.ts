/** Runs many seeds of the story, or prints the events of one seed. Proof: `Story.test.ts`. */
import * as Erasure from "../operators/Erasure.ts"
import { tasks } from "../operators/Tasks.ts"
import type { Run } from "../Search.ts"
import * as Plan from "./Plan.ts"
import { StoryThread, type Options as ThreadOptions } from "./StoryThread.ts"

export interface Options extends Run, ThreadOptions {
  /** Without a count, one seed runs, and prints everything that happened. */
  readonly seeds: number | undefined
  readonly workers: number
}

/** From this many seeds on, every procedure must complete at least once. */
const longSeedsMin = 200

function proceduresOf({ parts }: Plan.Selection): ReadonlyArray<string> {
  const operators = parts?.includes("purge") ? Erasure.theme : Object.keys(tasks)
  const byPart = { operators, purge: ["purge", "compact"], damage: ["rebuilt"], expiry: ["sweep"] }
  const ofClients = parts ? [] : ["full store", "changesTold", "lockTaken"]
  return [...(parts ?? Plan.parts).flatMap((part) => byPart[part]), ...ofClients]
}

/** Returns the procedures that a long run has never completed. A single node cannot complete all of them. */
export const missingOf = (
  options: Plan.Selection & Pick<Options, "seeds">,
  reached: ReadonlyMap<string, number>
): ReadonlyArray<string> =>
  (options.seeds ?? 1) < longSeedsMin || options.nodes === 1
    ? []
    : proceduresOf(options).filter((name) => !reached.has(name))

/** Returns false if any seed failed, or a procedure is missing. */
export async function run(options: Options): Promise<boolean> {
  const { schedule, seed, seeds, workers } = options
  const reached = new Map<string, number>()
  let [count, violations, mismatches] = [0, 0, 0]
  const work = async () => {
    const thread = new StoryThread({ ...options, isReplay: seeds === undefined })
    while (count < (seeds ?? 1)) {
      const finding = await thread.answer({ seed: seed + count++, schedule })
      if (seeds === undefined) console.log(finding.log.join("\n"))
      const failure = thread.failureOf(finding)
      if (failure !== undefined) console.log(failure)
      for (const [what, times] of finding.reached)
        reached.set(what, (reached.get(what) ?? 0) + times)
      violations += Number(finding.violation !== undefined)
      mismatches += Number(finding.isMismatch)
    }
    thread.end()
  }
  await Promise.all(Array.from({ length: workers }, work))
  const countsOf = (names: ReadonlyArray<string>) =>
    names.map((name) => `${name} ${reached.get(name) ?? 0}`).join(", ")
  const [procedures, missing] = [proceduresOf(options), missingOf(options, reached)]
  const states = [...reached.keys()].filter((what) => !what.includes(" at ")).sort()
  console.log(`reached: ${countsOf(states.filter((what) => !procedures.includes(what)))}`)
  console.log(`completed: ${countsOf(procedures)}`)
  if (missing.length > 0) console.log(`never completed: ${missing.join(", ")}`)
  console.log(
    `seeds ${count}, violations ${violations}, replay mismatches ${mismatches}, pairs of step and fault ${reached.size - states.length}`
  )
  return violations === 0 && mismatches === 0 && missing.length === 0
}
