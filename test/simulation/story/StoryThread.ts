/** Runs seeds of the story in a thread. A run that hangs, or ends its thread, is a violation. */
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { LivingThread } from "../campaign/LivingThread.ts"
import * as PlantedDamageBugs from "../damage/PlantedDamageBugs.ts"
import * as PlantedExpiryBugs from "../expiry/PlantedExpiryBugs.ts"
import * as PlantedFaults from "../operators/PlantedFaults.ts"
import * as Search from "../Search.ts"
import type { Selection } from "./Plan.ts"
import type { Finding } from "./StoryWorker.ts"

export interface Options extends Selection {
  readonly isReplay?: boolean
  readonly bug?: string | undefined
}

const worker = pathToFileURL(join(import.meta.dirname, "StoryWorker.ts"))
const bugs = {
  ...PlantedFaults.all,
  ...PlantedFaults.ofCopies,
  ...PlantedFaults.ofPurge,
  ...PlantedDamageBugs.all,
  ...PlantedExpiryBugs.all
}

export class StoryThread {
  private readonly options: Options
  private thread: LivingThread<Search.Run, Finding> | undefined

  constructor(options: Options = {}) {
    this.options = options
    if (options.bug !== undefined && !Object.hasOwn(bugs, options.bug))
      throw new Error(`--bug must be one of ${Object.keys(bugs).join(", ")}`)
  }

  /** A bare seed runs with schedule 0. `millisMax` is real time, so it also ends a loop that never yields. */
  async answer(task: number | Search.Run, millisMax = 600_000): Promise<Finding> {
    const run = typeof task === "number" ? { seed: task, schedule: 0 } : task
    const { bug, parts = ["damage"] } = this.options
    const pages = parts.includes("damage") ? PlantedDamageBugs.smallPages : []
    const edits = [...pages, ...(bug === undefined ? [] : bugs[bug]!.edits)]
    this.thread ??= new LivingThread(worker, { options: this.options, edits })
    const timer = setTimeout(() => this.end(), millisMax)
    try {
      return await this.thread.answer(run)
    } catch (error) {
      const violation = `thread: ${this.thread ? error : `the run has not ended after ${millisMax} ms`}`
      this.end()
      return { ...run, violation, isMismatch: false, traceHash: 0, reached: new Map(), log: [] }
    } finally {
      clearTimeout(timer)
    }
  }

  /** Returns `undefined` if the seed has found nothing. */
  failureOf(finding: Finding): string | undefined {
    const { isMismatch, seed, violation } = finding
    if (violation === undefined && !isMismatch) return undefined
    const { bug, nodes, parts = ["story"] } = this.options
    const flags = [...parts, nodes && `nodes ${nodes}`, bug && `bug ${bug}`].filter(Boolean)
    const command = `npm run -s verify -- simulate --${flags.join(" --")} ${Search.flagsOf(finding)}`
    return `seed ${seed}: ${violation ?? "two runs differ"}\n  again: ${command}`
  }

  /** Returns what the runs have reached. Throws if a run fails. */
  async reachedBy(...runs: ReadonlyArray<number | Search.Run>): Promise<ReadonlyArray<string>> {
    const reached: Array<string> = []
    for (const run of runs) {
      const finding = await this.answer(run)
      const failure = this.failureOf(finding)
      if (failure !== undefined) throw new Error(failure)
      reached.push(...finding.reached.keys())
    }
    return reached
  }

  end(): void {
    this.thread?.end()
    this.thread = undefined
  }
}
