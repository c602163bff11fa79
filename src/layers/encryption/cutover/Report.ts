/**
 * Reports a cutover's progress in the counters, the diagnostic log and the node's status. Each step is
 * reported once, with the time since writes were paused. The outcome is reported last.
 * Proof: `test/layers/base/telemetry/NodeEvents.test.ts`,
 * `test/layers/encryption/keys/EncryptionAdmin.test.ts`.
 */
import type * as CutoverMachine from "../../../domain/encryption/cutover/CutoverMachine.ts"
import * as CutoverTimings from "../../../domain/encryption/cutover/CutoverTimings.ts"
import type { Term } from "../../../domain/Ids.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { CutoverFailure } from "../../../services/encryption/Cutover.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"

export class CutoverReport {
  private readonly barrier: QuiescenceBarrier["Service"]
  private readonly telemetry: Telemetry["Service"]
  /** The timings of the current or most recent cutover since this node started. */
  timings: CutoverTimings.CutoverTimings | undefined

  constructor(barrier: QuiescenceBarrier["Service"], telemetry: Telemetry["Service"]) {
    this.barrier = barrier
    this.telemetry = telemetry
  }

  /** Starts the timings. Call this before the cutover's first transition. */
  began(term: Term, preceding: CutoverTimings.Preceding): void {
    this.timings = CutoverTimings.began(term, preceding)
  }

  /** Reports a change of the cutover's state. Call this before performing the actions of the transition. */
  moved(from: CutoverMachine.CutoverState, to: CutoverMachine.CutoverState): void {
    const { barrier, telemetry } = this
    if (from._tag === to._tag) return
    const afterMillis = barrier.closedForMillis() ?? 0
    this.timings = this.timings && CutoverTimings.left(this.timings, from, afterMillis)
    switch (to._tag) {
      case "Draining": {
        const inFlightCount = barrier.state().inflightCount
        return telemetry.report({ _tag: "CutoverStarted", term: to.term, inFlightCount })
      }
      case "Appending":
        return telemetry.report({ _tag: "CutoverDrained", afterMillis })
      case "Appended":
        return telemetry.report({ _tag: "MarkerAppended", index: to.index, afterMillis })
      case "Idle":
        return
    }
  }

  /** Reports the end of a cutover. Call this just before the barrier opens, in the same synchronous step. */
  ended({ _tag: end }: CutoverMachine.CutoverEnd): void {
    const { barrier, telemetry } = this
    const barrierClosedMillis = barrier.closedForMillis() ?? 0
    telemetry.counters.cutovers[end] += 1
    this.timings = this.timings && CutoverTimings.ended(this.timings, end, barrierClosedMillis)
    for (const step of CutoverTimings.steps) {
      const millis = this.timings?.stepMillis[step] ?? 0
      telemetry.counters.cutoverStepSeconds[step] += millis / 1_000
    }
    telemetry.counters.barrierClosedSeconds += barrierClosedMillis / 1_000
    telemetry.report({ _tag: "CutoverEnded", end, barrierClosedMillis })
  }

  /**
   * Logs a refusal. Skips `LeaderNotReady` and `NotLeader`, because callers retry those errors many times.
   */
  refused({ _tag: error, message: reason }: CutoverFailure): void {
    if (error === "LeaderNotReady" || error === "NotLeader") return
    this.telemetry.report({ _tag: "CutoverRefused", error, reason })
  }
}
