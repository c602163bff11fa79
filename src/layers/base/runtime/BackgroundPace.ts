/**
 * Paces a job that the leader proposes step by step: a purge, or a sweep of keys (SPEC §18).
 *
 * After a step, the job rests for a multiple of the step's duration, which follows the clients' recent rate
 * of requests. So it never sleeps on an idle cluster, and takes a tenth of a busy leader's time. A count of
 * requests would not do: a longer rest sees more requests, which would lengthen the next rest.
 *
 * While a step waits for the network or the disk, the clients have the thread, so waiting shortens the rest.
 * Proof: `test/layers/base/runtime/BackgroundPace.test.ts`.
 */
import { performance } from "node:perf_hooks"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { RewritePace } from "../../../domain/encryption/RewritePace.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import * as MonotonicClock from "./MonotonicClock.ts"
import * as RunningClock from "./RunningClock.ts"

/** At this many requests a second, a job rests as long as it works. */
const evenRate = 10
const restFactorMax = 9
/** A step that waits may be occupying a slow disk. So waiting never lowers the factor below this. */
const waitingFactorMin = 1
const restMillisMax = 1_000
/** Longer than a rest, so that the rate covers the time in which clients have the leader to themselves. */
const windowMillis = 2 * restMillisMax
/** A majority commits a step, so a slower member would fall behind without bound. */
const lagEntriesMax = 16

export interface Rest {
  /** How many requests the step itself has made. */
  readonly ownCount?: number
  /** Lowers the longest rest, in lengths of the step, for a job that must overtake the clients. */
  readonly factorMax?: number | undefined
}

export interface BackgroundPace {
  /** Call this before a step. */
  readonly beginStep: () => Step
}

export interface Step {
  /** Run this after the step. */
  readonly rest: (rest?: Rest) => Effect.Effect<void>
}

/** How long the thread has run since the step began, and how long it has waited for network or disk. */
export interface StepTimes {
  readonly workMillis: number
  readonly waitMillis: number
}

interface StepStart {
  readonly atMillis: number
  /** How long the thread has been idle since it started. */
  readonly idleMillis: number
}

export const make: Effect.Effect<BackgroundPace, never, RaftEngine | Telemetry> = Effect.gen(
  function* () {
    const engine = yield* RaftEngine
    const { counters } = yield* Telemetry
    const nowMillis = yield* MonotonicClock.now
    // The event loop counts real time, which says nothing about a step on another clock.
    const isRealTime = RunningClock.isSystem(yield* Clock.Clock)
    const idleMillis = (): number => (isRealTime ? performance.eventLoopUtilization().idle : 0)
    const requests = new RewritePace(windowMillis)
    let ownTotal = 0
    const sample = (): number => {
      const atMillis = nowMillis()
      requests.look({ atMillis, count: counters.proposals.applied + counters.reads - ownTotal })
      return atMillis
    }
    const isMemberBehind = (): boolean => {
      const { commit, progress } = engine.status()
      return [...progress.values()].some(
        ({ isRecentlyActive, match }) => isRecentlyActive && commit - match > lagEntriesMax
      )
    }
    const timesSince = (start: StepStart): StepTimes => {
      const waitMillis = idleMillis() - start.idleMillis
      return { workMillis: nowMillis() - start.atMillis - waitMillis, waitMillis }
    }
    const restAfter = (start: StepStart, rest: Rest) => {
      const { factorMax = restFactorMax, ownCount = 0 } = rest
      ownTotal += ownCount
      sample()
      const { waitMillis, workMillis } = timesSince(start)
      const stepMillis = workMillis + waitMillis
      const workShare = waitMillis > 0 ? workMillis / stepMillis : 1
      // A step that outlasts the window leaves no rate, and shows an overloaded machine.
      const rate = requests.rate()
      const factor =
        rate === undefined || isMemberBehind()
          ? factorMax
          : Math.min(restFactorOf({ rate, workShare }), factorMax)
      const restMillis = Math.min(factor * stepMillis, restMillisMax)
      return restMillis > 0 ? Effect.sleep(restMillis) : Effect.yieldNow
    }
    return {
      beginStep: () => {
        const start = { atMillis: sample(), idleMillis: idleMillis() }
        return { rest: (rest = {}) => Effect.suspend(() => restAfter(start, rest)) }
      }
    }
  }
)

/** Returns the rest in lengths of the step. `workShare` is the part of the step in which the thread ran. */
function restFactorOf(step: { readonly rate: number; readonly workShare: number }): number {
  const factor = step.rate / evenRate
  // The step's wait already counts towards the rest that its work calls for.
  const waitShare = 1 - step.workShare
  return Math.max(factor * step.workShare - waitShare, Math.min(factor, waitingFactorMin))
}
