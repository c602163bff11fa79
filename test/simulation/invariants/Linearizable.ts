/**
 * I10 of SPEC §19 for keys with several writers: the clients' history is linearizable, including its
 * revisions, and all writes have the revisions that a single store would assign (SPEC §7).
 *
 * Records calls in simulated time. When the run is over, the nemesis tests' `Judge` checks them. A history
 * that is too expensive to check is reported too, because it has not been shown to be correct.
 */
import * as Effect from "effect/Effect"
import type { Answer, Asked, Call } from "../../nemesis/History.ts"
import * as Judge from "../../nemesis/Judge.ts"
import { Recorder } from "../../nemesis/Recorder.ts"
import type { Findings } from "../Findings.ts"

/** A few hundred milliseconds of work. */
const workMax = 1_000_000

export class Linearizable {
  private readonly recorder: Recorder
  private readonly findings: Findings

  constructor(findings: Findings, now: () => number) {
    this.findings = findings
    this.recorder = new Recorder(undefined, now)
  }

  /** Runs and records the call. Returns `undefined` if there was no answer. */
  run(invocation: Asked, call: Effect.Effect<Answer, unknown>): Effect.Effect<Answer | undefined> {
    const calling = Effect.mapError(call, (error) => error as { _tag: string; message: string })
    return Effect.map(this.recorder.run(invocation, calling), ({ answer }) => answer)
  }

  /** Records a write to a key that is checked elsewhere. Only its revision matters here. */
  note(call: Call): void {
    this.recorder.calls.push(call)
  }

  /** `lastRevision` is the store's revision after all clients have finished. */
  judge(lastRevision: number | undefined): void {
    const { isUndecided, violations } = Judge.judge(this.recorder.calls, lastRevision, { workMax })
    const [first] = violations
    if (first !== undefined) this.findings.violated("linearizable", first)
    if (!isUndecided) return
    this.findings.reach("undecidedHistory")
    this.findings.violated("undecidedHistory", `not decided in ${workMax} steps`)
  }
}
