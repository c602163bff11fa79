/**
 * Tracks this node's current attempt at a cutover (a run), and performs the actions of
 * `domain/encryption/cutover/CutoverMachine`.
 *
 * Once the cutover marker might be in the log, the caller can no longer cancel the run. Only an event from
 * the engine can end the run. A late event from an earlier run is ignored.
 * Proof: `test/layers/encryption/cutover/CutoverHeld.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Exit from "effect/Exit"
import * as CutoverMachine from "../../../domain/encryption/cutover/CutoverMachine.ts"
import type * as CutoverTimings from "../../../domain/encryption/cutover/CutoverTimings.ts"
import type { Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import type { ProposalEvent } from "../../../domain/replication/engine/PendingProposals.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import type { WrapFlag } from "../../../services/encryption/WrapFlag.ts"
import type { Turn } from "../../../services/membership/AdminLock.ts"
import type { CutoverReport } from "./Report.ts"

/** One attempt at a cutover. The caller and the engine use this handle to send events to that attempt. */
export interface CutoverRun {
  /** The result of this cutover attempt, which the caller waits for. */
  readonly answer: Deferred.Deferred<CutoverMachine.CutoverAnswer>
  /** Sends an event to `CutoverMachine`. Does nothing once this cutover attempt has ended. */
  readonly tell: (event: CutoverMachine.CutoverEvent) => void
  /** Returns true if this is the current cutover attempt, and the cutover marker should be proposed now. */
  readonly isAppending: () => boolean
}

/**
 * The inputs of a cutover attempt. `preceding` holds the durations of the checks before the attempt, and
 * `turn` is the `AdminLock` lock.
 */
export interface RunStart {
  readonly term: Term
  readonly preceding: CutoverTimings.Preceding
  readonly turn: Turn
}

interface Parts {
  readonly barrier: QuiescenceBarrier["Service"]
  readonly wrapFlag: WrapFlag["Service"]
  readonly report: CutoverReport
}

/** Holds the state of this node's `CutoverMachine`, and the cutover attempt that is in progress. */
export class CutoverRuns {
  state: CutoverMachine.CutoverState = CutoverMachine.idle
  private current: { readonly run: CutoverRun; readonly endTurn: () => void } | undefined
  private readonly parts: Parts

  constructor(parts: Parts) {
    this.parts = parts
  }

  /**
   * Starts a cutover attempt and closes the barrier. The `AdminLock` lock is held until the attempt
   * ends, even if the caller stops waiting.
   */
  begin({ preceding, term, turn }: RunStart): CutoverRun {
    invariant(this.current === undefined, "only one cutover runs at a time")
    const run: CutoverRun = {
      answer: Deferred.makeUnsafe(),
      tell: (event) => this.dispatch(run, event),
      isAppending: () => this.current?.run === run && this.state._tag === "Appending"
    }
    this.current = { run, endTurn: turn.keep() }
    turn.end()
    this.parts.report.began(term, preceding)
    run.tell({ _tag: "Started", term })
    return run
  }

  private dispatch(run: CutoverRun, event: CutoverMachine.CutoverEvent): void {
    if (this.current?.run !== run) return
    const { actions, state } = CutoverMachine.transition(this.state, event)
    this.parts.report.moved(this.state, state)
    this.state = state
    for (const action of actions) this.carryOut(run, action)
  }

  private carryOut(run: CutoverRun, action: CutoverMachine.CutoverAction): void {
    switch (action._tag) {
      case "CloseBarrier":
        return this.parts.barrier.close()
      case "OpenBarrier":
        return this.parts.barrier.open()
      case "SetWrapFlag":
        return this.parts.wrapFlag.set("cutoverProgram")
      case "ProposeMarker":
        // Nothing to do here: `CutoverLive` proposes the marker once `isAppending` returns true.
        return
      case "End":
        this.current?.endTurn()
        this.current = undefined
        return this.parts.report.ended(action.end)
      case "Answer":
        Deferred.doneUnsafe(run.answer, Exit.succeed(action.answer))
    }
  }
}

/** Converts what the engine reported about the proposal of the cutover marker into an event. */
export const markerEventOf = (event: ProposalEvent): CutoverMachine.CutoverEvent =>
  event._tag === "Applied"
    ? { _tag: "MarkerApplied", outcome: markerOutcomeOf(event) }
    : { _tag: "TermLeft" }

function markerOutcomeOf(
  event: ProposalEvent & { readonly _tag: "Applied" }
): CutoverMachine.MarkerOutcome {
  const { outcome, position } = event
  invariant(outcome._tag === "Encryption", "a cutover marker has an Encryption outcome")
  switch (outcome.outcome._tag) {
    case "Applied":
      return { _tag: "CutOver", cutoverIndex: position.index }
    case "AlreadyActive":
      return { _tag: "CutOver", cutoverIndex: outcome.outcome.index }
    default:
      invariant(outcome.outcome._tag === "Stale", "the encryption phase never goes back")
      return { _tag: "Stale" }
  }
}
