/**
 * Paces a job that the leader proposes step by step: a rewrite, a purge, or a sweep of keys (SPEC §18).
 *
 * After a step, the job rests twice as long as the step took for each request of a client since the step
 * before. So it never sleeps on an idle cluster, and takes a tenth of a busy leader's time.
 * Proof: `test/layers/runtime/BackgroundPace.test.ts`.
 */
import * as Effect from "effect/Effect"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as MonotonicClock from "./MonotonicClock.ts"

const restFactor = 2
const restFactorMax = 9
const restMillisMax = 1_000
/** A majority commits a step, so a slower member would fall behind without bound. */
const lagEntriesMax = 16

export interface Rest {
  /** How many requests the step itself has made. */
  readonly ownCount?: number
  /** Lowers the longest rest, in lengths of the step, for a job that must overtake the clients. */
  readonly factorMax?: number | undefined
}

export interface BackgroundPace {
  /** Call this before a step, and run its result after the step. */
  readonly beginStep: () => (rest?: Rest) => Effect.Effect<void>
}

export const make: Effect.Effect<BackgroundPace, never, RaftEngine | Telemetry> = Effect.gen(
  function* () {
    const engine = yield* RaftEngine
    const { counters } = yield* Telemetry
    const nowMillis = yield* MonotonicClock.now
    const servedCount = (): number => counters.proposals.applied + counters.reads
    const isMemberBehind = (): boolean => {
      const { commit, progress } = engine.status()
      return [...progress.values()].some(
        ({ isRecentlyActive, match }) => isRecentlyActive && commit - match > lagEntriesMax
      )
    }
    let countBefore = servedCount()
    const restAfter = (startMillis: number, { factorMax = restFactorMax, ownCount = 0 }: Rest) => {
      const requestCount = servedCount() - countBefore - ownCount
      countBefore = servedCount()
      const factor = isMemberBehind() ? factorMax : Math.min(requestCount * restFactor, factorMax)
      const restMillis = Math.min(factor * (nowMillis() - startMillis), restMillisMax)
      return restMillis > 0 ? Effect.sleep(restMillis) : Effect.yieldNow
    }
    return {
      beginStep: () => {
        const startMillis = nowMillis()
        return (rest = {}) => Effect.suspend(() => restAfter(startMillis, rest))
      }
    }
  }
)
