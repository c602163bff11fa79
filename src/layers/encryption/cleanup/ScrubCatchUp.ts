/**
 * Makes a scrub wait until its node has caught up with the leader: before the scrub, before the copy of the
 * log, and at the end (SPEC §18). A wait lasts while the node makes progress, and the node's status shows it.
 *
 * Proof: `test/layers/encryption/cleanup/Scrub.test.ts`,
 * `test/layers/server/forwarding/ClusterScrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { Counters } from "../../../domain/base/telemetry/Counters.ts"
import { ScrubNotDone } from "../../../domain/encryption/scrub/Errors.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

export interface ScrubCatchUp {
  /** Waits until this node has applied every entry that was committed before the call. */
  readonly before: Effect.Effect<void, NodeStopped | ScrubNotDone>
  /** Repeats `compact`, which returns the log's size in bytes, until the log is short enough to copy. */
  readonly untilLogFits: (
    compact: Effect.Effect<number, NodeStopped>
  ) => Effect.Effect<void, NodeStopped | ScrubNotDone>
  /**
   * Waits while this node works off its backlog. The next member's scrub may make it the leader, and a new
   * leader serves no client until it has applied its log.
   */
  readonly after: Effect.Effect<void>
}

/** How long the first wait lasts. */
const beforeMillisMax = 30_000
/** How often that wait starts again, if the node has applied entries or received part of a snapshot. */
const retriesMax = 20
/** The pause between two attempts to get a read index, while this node cannot reach a leader. */
const retryMillis = 100

interface Goal {
  readonly backlogMax: number
  /** The wait ends if the backlog reaches no new low for this long. */
  readonly stallMillisMax: number
}

/** In bytes. Writes to the log are blocked during the copy. */
const shortLog: Goal = { backlogMax: 48 * Limits.mebibyte, stallMillisMax: 60_000 }
/** In milliseconds that a linearizable read takes. A distant node may never get there. */
const promptRead: Goal = { backlogMax: 500, stallMillisMax: 5_000 }
const lookMillis = 200
const waitMillisMax = 3_600_000

export const make: Effect.Effect<
  ScrubCatchUp,
  never,
  AppliedState | Boot | RaftEngine | Telemetry
> = Effect.gen(function* () {
  const { nodeName } = yield* Boot
  const applied = yield* AppliedState
  const { readIndex } = yield* RaftEngine
  const { counters } = yield* Telemetry
  const now = yield* RunningClock.now
  const notDone = (reason: "behind" | "outpaced") =>
    Effect.fail(new ScrubNotDone({ nodeName, reason }))

  const untilApplied = Effect.retry(readIndex, {
    while: (rejection) => rejection._tag !== "NodeStopped",
    schedule: Schedule.spaced(retryMillis)
  }).pipe(
    Effect.catchTag(["LeaderNotReady", "NotLeader", "TooManyProposals"], () => notDone("behind"))
  )
  const whileAdvancing = Effect.suspend(() => {
    const progressNow = () => applied.position.index + counters.snapshotReceivedBytes
    let progress = progressNow()
    const hasAdvanced = () => {
      const previous = progress
      progress = progressNow()
      return progress > previous
    }
    const timeOut = RunningClock.timeoutOrElse(Effect.never, {
      duration: beforeMillisMax,
      orElse: () => notDone("behind")
    })
    // One read spans all these waits. On slow disks, each new read could outlast its wait again.
    const stall = Effect.retry(timeOut, { while: hasAdvanced, times: retriesMax })
    return Effect.raceFirst(untilApplied, stall)
  })

  /** Measures the backlog until it meets the goal or stops shrinking. Returns whether it meets the goal. */
  const whileShrinking = Effect.fnUntraced(function* <E>(
    measure: Effect.Effect<number, E>,
    { backlogMax, stallMillisMax }: Goal
  ) {
    let lowest = { backlog: yield* measure, atMillis: now() }
    const endMillis = now() + waitMillisMax
    while (lowest.backlog > backlogMax) {
      if (now() >= Math.min(lowest.atMillis + stallMillisMax, endMillis)) return false
      const backlog = yield* showWait(counters, "catchUp", Effect.delay(measure, lookMillis))
      if (backlog < lowest.backlog) lowest = { backlog, atMillis: now() }
    }
    return true
  })
  const readMillis = Effect.suspend(() => {
    const startMillis = now()
    return Effect.map(Effect.ignore(readIndex), () => now() - startMillis)
  })

  return {
    before: Effect.asVoid(showWait(counters, "catchUp", whileAdvancing)),
    untilLogFits: (compact) =>
      Effect.flatMap(whileShrinking(compact, shortLog), (fits) =>
        fits ? Effect.void : notDone("outpaced")
      ),
    after: Effect.asVoid(whileShrinking(showWait(counters, "catchUp", readMillis), promptRead))
  }
})

/** Shows in the node's status what the scrub waits for, while `wait` runs. */
export function showWait<A, E>(
  counters: Counters,
  reason: Counters["scrubWaitsFor"],
  wait: Effect.Effect<A, E>
): Effect.Effect<A, E> {
  const show = (waitsFor: typeof reason) =>
    Effect.sync(() => {
      counters.scrubWaitsFor = waitsFor
    })
  return Effect.ensuring(Effect.andThen(show(reason), wait), show(undefined))
}
