/**
 * Searches for three seeds per planted bug that catch the bug and pass without it. Runs on several threads,
 * and writes the seeds to `test/simulation/PlantedBugSeeds.ts` for the tests.
 *
 * Short simulations are tried first, to keep the tests fast. Length is measured in scheduler turns, so the
 * search is deterministic.
 */
import { writeFileSync } from "node:fs"
import type { Caught, Measured } from "../Catching.ts"
import { seeds as known } from "../PlantedBugSeeds.ts"
import * as PlantedBugs from "../PlantedBugs.ts"
import { LivingThread } from "./LivingThread.ts"
import type { Answer, Task } from "./PlantingWorker.ts"

export interface Options {
  /** The first seed to try. */
  readonly seed: number
  readonly nodes: number
  readonly workers: number
  /** Restricts the search to this bug. */
  readonly bug: string | undefined
  readonly seedsMax: number
  /** Stops at one new seed per bug, and writes nothing. */
  readonly isTrial: boolean
}

const table = new URL("../PlantedBugSeeds.ts", import.meta.url)
const worker = new URL("./PlantingWorker.ts", import.meta.url)

/** A test has to search only after all of these seeds have stopped catching the bug. */
const seedsPerBug = 3
/** Seeds are tried in rounds of this size, each sorted by simulation length. */
const seedsPerRound = 40

export async function search(options: Options): Promise<boolean> {
  const { bug, workers } = options
  const bugs = Object.keys(PlantedBugs.all).filter((each) => bug === undefined || each === bug)
  const searching = new Search(options)
  const threads = Array.from({ length: workers }, () => searching.thread())
  try {
    const caught = await Promise.all(bugs.map((each) => searching.record(each)))
    const count = caught.filter((isCaught) => isCaught).length
    console.log(`planted ${bugs.length}, caught ${count}`)
    return count === bugs.length
  } finally {
    for (const thread of threads) thread.end()
  }
}

type Thread = LivingThread<Task, Answer>

/**
 * Searches for all bugs concurrently, one seed each in turn, so that a rare bug does not delay the others.
 */
class Search {
  private readonly options: Options
  private readonly recorded: Record<string, ReadonlyArray<Caught>>
  private readonly free: Array<Thread> = []
  private readonly waiting: Array<(thread: Thread) => void> = []
  /** The sorted seeds of each round, keyed by the round's first seed. */
  private readonly rounds = new Map<number, Promise<ReadonlyArray<number>>>()

  constructor(options: Options) {
    this.options = options
    const isPlanted = ([bug]: [string, unknown]) => PlantedBugs.all[bug] !== undefined
    this.recorded = Object.fromEntries(Object.entries(known).filter(isPlanted))
  }

  thread(): Thread {
    const thread: Thread = new LivingThread(worker, { nodes: this.options.nodes })
    this.free.push(thread)
    return thread
  }

  /** Finds and records seeds for a bug, trying the recorded seeds first. Returns false if none catches it. */
  async record(bug: string): Promise<boolean> {
    const { isTrial, nodes, seedsMax } = this.options
    const wantedCount = isTrial ? 1 : seedsPerBug
    const catches: Array<Measured> = []
    for await (const seed of this.seedsFor(bug)) {
      if (catches.some((caught) => caught.seed === seed)) continue
      const { caught } = await this.answer({ bug, seed })
      if (caught !== undefined) catches.push(caught)
      if (catches.length === wantedCount) break
    }
    const recorded = catches.toSorted((a, b) => a.steps - b.steps || a.seed - b.seed)
    if (recorded.length === 0) delete this.recorded[bug]
    else this.recorded[bug] = recorded
    if (!isTrial) writeFileSync(table, text(this.recorded))
    const each = recorded.map(({ invariant, seed }) => `${seed} (${invariant})`)
    const isRare = catches.length < wantedCount
    const tried = isRare ? `; no other of ${seedsMax} seeds catches it` : ""
    console.log(`${bug}: seeds ${each.join(", ") || "none"} of ${nodes} nodes${tried}`)
    return catches.length > 0
  }

  private async *seedsFor(bug: string): AsyncGenerator<number> {
    const { isTrial, nodes, seed, seedsMax } = this.options
    const recorded = isTrial ? [] : (this.recorded[bug] ?? [])
    for (const caught of recorded) if (caught.nodes === nodes) yield caught.seed
    for (let from = seed; from < seed + seedsMax; from += seedsPerRound) {
      const round = this.rounds.get(from) ?? this.sortRound(from)
      this.rounds.set(from, round)
      yield* await round
    }
  }

  /** Returns the seeds of a round, sorted by the length of their simulation without a bug. */
  private async sortRound(from: number): Promise<ReadonlyArray<number>> {
    const { seed, seedsMax } = this.options
    const count = Math.min(seedsPerRound, seed + seedsMax - from)
    const seeds = Array.from({ length: count }, (_, at) => from + at)
    const measured = await Promise.all(
      seeds.map(async (each) => ({ seed: each, ...(await this.answer({ seed: each })) }))
    )
    return measured.toSorted((a, b) => a.steps - b.steps || a.seed - b.seed).map(({ seed }) => seed)
  }

  /** Runs the task on the next free thread. */
  private async answer(task: Task): Promise<Answer> {
    const thread =
      this.free.pop() ?? (await new Promise<Thread>((resolve) => this.waiting.push(resolve)))
    const answer = await thread.answer(task)
    const next = this.waiting.shift()
    if (next === undefined) this.free.push(thread)
    else next(thread)
    return answer
  }
}

/** Returns the source of `PlantedBugSeeds.ts`, with the bugs in the order of `PlantedBugs.all`. */
const text = (recorded: Record<string, ReadonlyArray<Caught>>): string => {
  const rows = Object.keys(PlantedBugs.all).flatMap((bug) => {
    const bugSeeds = recorded[bug]
    if (bugSeeds === undefined) return []
    const [only, ...others] = bugSeeds.map(seedText)
    // Match the formatter's output.
    if (others.length === 0) return [`  ${bug}: [${only}]`]
    return [`  ${bug}: [\n    ${[only, ...others].join(",\n    ")}\n  ]`]
  })
  return [
    "/**",
    " * Up to three seeds that catch each planted bug, the shortest simulation first; written by",
    " * `npm run -s simulate -- --planted`, which searches those that are missing.",
    " */",
    'import type { Caught } from "./Catching.ts"',
    "",
    "export const seeds: Readonly<Record<string, ReadonlyArray<Caught>>> = {",
    rows.join(",\n"),
    "}",
    ""
  ].join("\n")
}

const seedText = ({ invariant, nodes, seed }: Caught): string =>
  `{ seed: ${seed}, nodes: ${nodes}, invariant: "${invariant}" }`
