/**
 * One episode: starts a cluster of processes and clients, injects the faults of a plan, heals the cluster,
 * and judges the history.
 *
 * An episode with fewer than 300 operations before the first fault is undecided. A cluster that does not
 * recover in time, or a node that exits on its own, is a violation. A failed or undecided episode keeps its
 * directory, with the logs and the history.
 */
import { mkdtemp, rm, writeFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as HistoryFolder from "./export/HistoryFolder.ts"
import { Faults } from "./Faults.ts"
import { type Cluster, founded } from "./Founding.ts"
import * as Healing from "./Healing.ts"
import { answeredCount } from "./History.ts"
import * as Judge from "./Judge.ts"
import * as Load from "./Load.ts"
import * as Nodes from "./Nodes.ts"
import type { Kind, Plan } from "./Plan.ts"
import type { PlantedLie } from "./Planted.ts"
import { Recorder } from "./Recorder.ts"
import * as Stopped from "./Stopped.ts"
import * as Witnessed from "./Witnessed.ts"
import * as Witnesses from "./Witnesses.ts"

export interface Options {
  readonly plan: Plan
  readonly say: (line: string) => void
  readonly planted?: PlantedLie | undefined
  readonly isKept?: boolean | undefined
  /** The folder that receives the history, in the formats of porcupine and Elle. */
  readonly historyFolder?: string | undefined
  /** The one-way latency between nodes. */
  readonly apartMillis?: number | undefined
  /** Episodes that share this semaphore run their load and faults one at a time. The rest may overlap. */
  readonly turn?: Semaphore.Semaphore
}

/** The result fields common to all kinds of episode. */
export interface Judged {
  readonly seed: number
  /** The number of answered operations. */
  readonly operations: number
  readonly unknown: number
  readonly violations: ReadonlyArray<string>
  /** The reasons why the episode is inconclusive. */
  readonly undecided: ReadonlyArray<string>
  /** Set only if the directory was kept. */
  readonly directory: string | undefined
  readonly millis: number
}

export interface Outcome extends Judged {
  readonly faults: ReadonlyMap<Kind, number>
  readonly snapshots: number
}

/** What the scenario of an episode is given to work with. */
export interface Stage {
  readonly directory: string
  readonly recorder: Recorder
  readonly witnessed: Witnessed.Notes
  readonly say: (line: string) => void
  readonly apartMillis: number | undefined
}

/** The results of a scenario, in addition to the history. */
export interface Finished {
  /** The final revision of the store. */
  readonly lastRevision: number
  readonly complaints: ReadonlyArray<string>
  readonly undecided: ReadonlyArray<string>
  /** Keeps the directory even if there is no violation and the episode is decided. */
  readonly isToBeKept?: boolean
}

export const operationsBeforeFaults = 300
/** The longest time that the load runs, counted from the first fault. */
const loadMillisMax = 14_000
/** The part of `loadMillisMax` that is reserved for the time after the last fault. */
const healingMillisMin = 3_000
/** The clients stop after this many answered operations on the healed cluster, or when time runs out. */
const operationsAfter = 200

export const run = Effect.fnUntraced(function* (options: Options) {
  const { plan } = options
  const turn = options.turn ?? (yield* Semaphore.make(1))
  const { finished, judged } = yield* judgedOf({ ...options, seed: plan.seed }, (stage) =>
    scenario(plan, stage, { turn, planted: options.planted })
  )
  const outcome: Outcome = {
    ...judged,
    faults: finished?.faults ?? new Map(),
    snapshots: finished?.snapshots ?? 0
  }
  return outcome
})

/** Runs a scenario in a new directory, and judges the history that its clients recorded. */
export const judgedOf = Effect.fnUntraced(function* <A extends Finished, E>(
  options: Omit<Options, "plan" | "turn"> & { readonly seed: number },
  scenario: (stage: Stage) => Effect.Effect<A, E, Scope.Scope>
) {
  const startedAt = performance.now()
  const directory = yield* Effect.promise(() => mkdtemp(join(tmpdir(), "sealog-nemesis-")))
  const lines: Array<string> = []
  const say = (line: string) => {
    const at = ((performance.now() - startedAt) / 1_000).toFixed(2).padStart(6)
    lines.push(`${at} ${line}`)
    options.say(`${at} ${line}`)
  }
  const recorder = new Recorder(options.planted)
  const witnessed = Witnessed.begin()
  const exit = yield* Effect.exit(
    Effect.scoped(
      scenario({ directory, recorder, say, witnessed, apartMillis: options.apartMillis })
    )
  )
  const finished = Exit.isSuccess(exit) ? exit.value : undefined
  const stuck = Exit.isFailure(exit)
    ? [`the episode could not be completed: ${Cause.pretty(exit.cause)}`]
    : []
  const { historyFolder, seed } = options
  if (historyFolder !== undefined) {
    yield* Effect.promise(() => HistoryFolder.write(historyFolder, seed, recorder.calls))
  }
  const verdict = Judge.judge(recorder.calls, finished?.lastRevision, { witnessed })
  const violations = [...verdict.violations, ...(finished?.complaints ?? []), ...stuck]
  const undecided = [
    ...(verdict.isUndecided ? ["the history exceeds the checker's work limit"] : []),
    ...(finished?.undecided ?? [])
  ]
  const isKept =
    options.isKept === true ||
    finished?.isToBeKept === true ||
    violations.length + undecided.length > 0
  yield* Effect.promise(async () => {
    if (!isKept) return rm(directory, { recursive: true, force: true })
    await writeFile(join(directory, "history.json"), JSON.stringify(recorder.calls, null, 1))
    await writeFile(join(directory, "witnessed.json"), JSON.stringify(witnessed, null, 1))
    await writeFile(
      join(directory, "episode.log"),
      `${[...lines, ...violations, ...undecided].join("\n")}\n`
    )
  })
  const judged: Judged = {
    seed,
    operations: answeredCount(recorder.calls),
    unknown: recorder.calls.filter(({ end }) => end._tag === "Unknown").length,
    ...{ violations, undecided },
    directory: isKept ? directory : undefined,
    millis: performance.now() - startedAt
  }
  return { judged, finished, recorder }
})

/** The scenario of an ordinary episode, from starting the nodes to stopping them. */
const scenario = Effect.fnUntraced(function* (
  plan: Plan,
  stage: Stage,
  { planted, turn }: Pick<Options, "planted"> & Pick<Required<Options>, "turn">
) {
  const { apartMillis, directory, recorder, say } = stage
  const cluster = yield* founded({
    ...{ apartMillis, directory, planted },
    seed: plan.seed,
    nodeCount: plan.nodeCount,
    beginsInPlaintext: plan.lanes.flat().some(({ kind }) => kind === "encrypt")
  })
  say("the cluster has a leader")
  const witnesses = yield* Witnesses.begin({ ...cluster, ...stage, seed: plan.seed })
  const { before, faults, keys } = yield* turn.withPermits(1)(
    runFaultsUnderLoad(plan, { ...cluster, witnesses }, stage)
  )
  const { nodes, operator, places } = cluster
  const healedKeys = ["anybody", ...nodes.names()].map((name) => `healed-${name}`)
  yield* Healing.readAll(nodes, operator, recorder, [...keys, ...healedKeys])
  yield* witnesses.settled
  const { differing, lastRevision } = yield* Healing.replicas(nodes, operator)
  yield* witnesses.ended(lastRevision)
  say(Witnessed.summary(stage.witnessed))
  const unexpectedExits = nodes.endedByThemselves()
  const stopped = yield* Stopped.stop(nodes, operator)
  const snapshots = Nodes.told(places, "installed a snapshot in place of the log and the state")
  say(
    `${recorder.calls.length} calls, revision ${lastRevision}, ${snapshots} snapshots installed; ${JSON.stringify(Object.fromEntries(recorder.failures))}`
  )
  return {
    lastRevision,
    ...{ snapshots, faults },
    complaints: [
      ...differing,
      ...unexpectedExits,
      ...Nodes.falseAlarms(places),
      ...Stopped.findings(stopped)
    ],
    undecided: [...tooFew(before), ...Stopped.undecided(stopped)]
  }
})

interface WitnessedCluster extends Cluster {
  readonly witnesses: Witnesses.Witnesses
}

/** Starts the load, injects the faults, heals the cluster, and lets the load run a little longer. */
const runFaultsUnderLoad = Effect.fnUntraced(function* (
  plan: Plan,
  { nodes, operator, places, witnesses }: WitnessedCluster,
  { recorder, say }: Stage
) {
  const load = yield* Load.begin({
    ...{ recorder, endpoints: nodes.clientEndpoints },
    seed: plan.seed
  })
  yield* load.answered(operationsBeforeFaults, hangMillis)
  const before = recorder.answered
  load.endIn(loadMillisMax)
  say(`${before} operations before the first fault`)

  const context = { nodes, operator, say, nextPlace: nextPlaceOf(nodes, places) }
  const faults = new Faults(context)
  yield* Effect.forEach(
    plan.lanes,
    (lane) => Effect.forEach(lane, (fault) => faults.run(fault), { discard: true }),
    { concurrency: "unbounded", discard: true }
  ).pipe(Effect.timeoutOption(loadMillisMax - healingMillisMin))

  say("healing")
  yield* Healing.heal(nodes, operator, recorder, faults.leaving)
  say("healed")
  yield* witnesses.healed
  yield* load.answered(recorder.answered + operationsAfter, load.millisLeft())
  return { before, faults: faults.done, keys: yield* load.end }
})

/** Returns a reason to be undecided if too few operations ran before the first fault. */
export const tooFew = (before: number): ReadonlyArray<string> =>
  before >= operationsBeforeFaults
    ? []
    : [`only ${before} operations before the first fault, not ${operationsBeforeFaults}`]

/** Allocates the names `s1`, `s2`, … for new nodes. A name is never reused. */
const nextPlaceOf = (nodes: Nodes.Nodes, places: Array<Nodes.Place>) => {
  let count = 0
  return Effect.suspend(() => {
    count += 1
    return Effect.tap(nodes.place(`s${count}`), (place) => Effect.sync(() => places.push(place)))
  })
}
