/**
 * The run of the cutover that this node is in, if any: the decisions of `domain/cutover/CutoverMachine`,
 * carried out.
 *
 * Once the marker may be in the log, a run belongs to the engine's events and not to its caller. What must
 * never happen: an event of one run that moves another. Proof: `test/layers/cutover/CutoverHeld.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Exit from "effect/Exit"
import * as Machine from "../../domain/cutover/CutoverMachine.ts"
import type * as CutoverTimings from "../../domain/cutover/CutoverTimings.ts"
import type { ProposalEvent } from "../../domain/engine/PendingProposals.ts"
import type { Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { Turn } from "../../services/administration/AdministrationTurn.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { WrapFlag } from "../../services/cutover/WrapFlag.ts"
import type { CutoverReport } from "./Report.ts"

/** One run, for who takes part in it. */
export class CutoverRun {
  /** What its caller is told. */
  readonly answer = Deferred.makeUnsafe<Machine.CutoverAnswer>()
  private readonly runs: CutoverRuns

  constructor(runs: CutoverRuns) {
    this.runs = runs
  }

  /** Does nothing once the run is over. */
  tell(event: Machine.CutoverEvent): void {
    this.runs.dispatch(this, event)
  }

  /** What the engine says of the marker. */
  tellOfMarker(event: ProposalEvent): void {
    const applied = event._tag === "Applied"
    this.tell(applied ? { _tag: "MarkerApplied", outcome: markerOutcomeOf(event) } : termLeft)
  }

  /** Is its marker to be proposed? */
  isAppending(): boolean {
    return this.runs.isCurrent(this) && this.runs.state._tag === "Appending"
  }
}

const termLeft = { _tag: "TermLeft" } as const

/** How a run begins: in which term, what came before, and whose turn it is. */
interface Beginning {
  readonly term: Term
  readonly preceding: CutoverTimings.Preceding
  readonly turn: Turn
}

/** The machine of this node, and the run that it is in. */
export class CutoverRuns {
  state: Machine.CutoverState = Machine.idle
  private current: { readonly run: CutoverRun; readonly endTurn: () => void } | undefined
  private readonly barrier: QuiescenceBarrier["Service"]
  private readonly wrapFlag: WrapFlag["Service"]
  private readonly report: CutoverReport

  constructor(parts: {
    readonly barrier: QuiescenceBarrier["Service"]
    readonly wrapFlag: WrapFlag["Service"]
    readonly report: CutoverReport
  }) {
    this.barrier = parts.barrier
    this.wrapFlag = parts.wrapFlag
    this.report = parts.report
  }

  /** Closes the barrier. The run has the turn until it ends, also when its caller has gone. */
  begin({ preceding, term, turn }: Beginning): CutoverRun {
    invariant(this.current === undefined, "one run at a time")
    const run = new CutoverRun(this)
    this.current = { run, endTurn: turn.keep() }
    turn.end()
    this.report.began(term, preceding)
    run.tell({ _tag: "Started", term })
    return run
  }

  isCurrent(run: CutoverRun): boolean {
    return this.current?.run === run
  }

  dispatch(run: CutoverRun, event: Machine.CutoverEvent): void {
    if (!this.isCurrent(run)) return
    const { actions, state } = Machine.transition(this.state, event)
    this.report.moved(this.state, state)
    this.state = state
    for (const action of actions) this.carryOut(run, action)
  }

  private carryOut(run: CutoverRun, action: Machine.CutoverAction): void {
    switch (action._tag) {
      case "CloseBarrier":
        return this.barrier.close()
      case "OpenBarrier":
        return this.barrier.open()
      case "SetWrapFlag":
        return this.wrapFlag.set("cutoverProgram")
      case "ProposeMarker":
        // By the program, which asks `isAppending`.
        return
      case "End":
        this.current?.endTurn()
        this.current = undefined
        return this.report.ended(action.end)
      case "Answer":
        Deferred.doneUnsafe(run.answer, Exit.succeed(action.answer))
    }
  }
}

function markerOutcomeOf(
  event: ProposalEvent & { readonly _tag: "Applied" }
): Machine.MarkerOutcome {
  const { outcome, position } = event
  invariant(outcome._tag === "Encryption", "a marker has the outcome of an encryption command")
  switch (outcome.outcome._tag) {
    case "Applied":
      return { _tag: "CutOver", cutoverIndex: position.index }
    case "AlreadyActive":
      return { _tag: "CutOver", cutoverIndex: outcome.outcome.index }
    default:
      invariant(outcome.outcome._tag === "Stale", "a phase that was reached is never left")
      return { _tag: "Stale" }
  }
}
