/**
 * The cutover of SPEC §12 as a pure transition function. It decides the next step, when the barrier opens,
 * and what the caller receives.
 *
 * **Invariants**
 * 1. Once the marker may be in the log, the barrier opens only on one of the three release conditions.
 * 2. Every run that closes the barrier opens it again when it ends.
 * 3. The caller receives at most one answer, and that answer is true.
 *
 * Proof: `test/domain/cutover/CutoverMachine.test.ts` visits every state, and `CutoverModel.test.ts` every
 * combined state of the machine, the barrier and a model of the world.
 */
import type { CutoverInFlight } from "../encryption/Errors.ts"
import type { LeaderNotReady, NodeStopped, NotLeader, TooManyProposals } from "../engine/Errors.ts"
import type { LogIndex, Term } from "../Ids.ts"

/** The current step of the cutover. Between runs it is `Idle`. */
export type CutoverState =
  | { readonly _tag: "Idle" }
  /** The barrier is closed and waits for admitted user proposals. Nothing has been proposed yet. */
  | { readonly _tag: "Draining"; readonly term: Term }
  /** The marker was handed to the engine, which has not responded yet. The marker may be in the log. */
  | { readonly _tag: "Appending"; readonly term: Term; readonly isAwaited: boolean }
  /** The marker is in this node's log, and is not known to be applied or replaced. */
  | {
      readonly _tag: "Appended"
      readonly term: Term
      readonly index: LogIndex
      /** Whether the caller is still waiting for an answer. */
      readonly isAwaited: boolean
    }

/** The result of applying the marker (SPEC §11). */
export type MarkerOutcome =
  | { readonly _tag: "CutOver"; readonly cutoverIndex: LogIndex }
  | { readonly _tag: "Stale" }

/** Why the marker is not in the log and never will be. */
export type MarkerRejection =
  | NotLeader
  | LeaderNotReady
  | CutoverInFlight
  | TooManyProposals
  | NodeStopped

export type CutoverEvent =
  | { readonly _tag: "Started"; readonly term: Term }
  | { readonly _tag: "Drained" }
  | { readonly _tag: "DrainTimedOut" }
  /** The caller was interrupted, or its client disconnected. */
  | { readonly _tag: "CallerLeft" }
  /** The caller's wait for the marker timed out. */
  | { readonly _tag: "CallerTimedOut" }
  | { readonly _tag: "MarkerRefused"; readonly rejection: MarkerRejection }
  | { readonly _tag: "MarkerAppended"; readonly index: LogIndex }
  | { readonly _tag: "MarkerApplied"; readonly outcome: MarkerOutcome }
  /**
   * The node has left the term in which it appended the marker, even if it leads again in a later term.
   * Stopping the node counts as leaving the term.
   */
  | { readonly _tag: "TermLeft" }

/** How a run ended. */
export type CutoverEnd =
  | { readonly _tag: "CutOver"; readonly cutoverIndex: LogIndex }
  | { readonly _tag: "RaftDekChanged" }
  | { readonly _tag: "DrainTimedOut" }
  | { readonly _tag: "CallerLeft" }
  | { readonly _tag: "MarkerRefused"; readonly rejection: MarkerRejection }
  /** The next leader decides whether the marker survives (SPEC §13). */
  | { readonly _tag: "TermLeft" }

/** The answer to the caller of a run. */
export type CutoverAnswer =
  | Exclude<CutoverEnd, { readonly _tag: "CallerLeft" | "TermLeft" }>
  /** The marker may be in the log. It will be committed or replaced without the caller. */
  | { readonly _tag: "OutcomeUnknown" }

/** The actions that the shell performs, in this order. */
export type CutoverAction =
  | { readonly _tag: "CloseBarrier" }
  | { readonly _tag: "ProposeMarker"; readonly term: Term }
  | { readonly _tag: "SetWrapFlag" }
  /** Precedes `OpenBarrier`, because a fiber that waits for the barrier may start the next run at once. */
  | { readonly _tag: "End"; readonly end: CutoverEnd }
  | { readonly _tag: "OpenBarrier" }
  | { readonly _tag: "Answer"; readonly answer: CutoverAnswer }

export interface Transition {
  readonly state: CutoverState
  readonly actions: ReadonlyArray<CutoverAction>
}

export const idle: CutoverState = { _tag: "Idle" }

/** Returns whether a run is in progress, in which case a second caller is refused. */
export const isInFlight = (state: CutoverState): boolean => state._tag !== "Idle"

/** Returns whether the marker may be in the log. If so, only the release rule opens the barrier. */
export const mayBeInLog = (state: CutoverState): boolean =>
  state._tag === "Appending" || state._tag === "Appended"

/** Returns the next state and its actions. An event that does not apply to the state is ignored. */
export function transition(state: CutoverState, event: CutoverEvent): Transition {
  switch (state._tag) {
    case "Idle":
      return event._tag === "Started"
        ? to({ _tag: "Draining", term: event.term }, { _tag: "CloseBarrier" })
        : to(state)
    case "Draining":
      return whileDraining(state, event)
    case "Appending":
    case "Appended":
      return whileInLog(state, event)
  }
}

/**
 * The run can be abandoned at any time in this state. A change of term needs no case: it drains the barrier,
 * and the engine then refuses the marker.
 */
function whileDraining(
  state: CutoverState & { readonly _tag: "Draining" },
  event: CutoverEvent
): Transition {
  switch (event._tag) {
    case "Drained":
      return to(
        { _tag: "Appending", term: state.term, isAwaited: true },
        { _tag: "ProposeMarker", term: state.term }
      )
    case "DrainTimedOut":
      return release({ _tag: "DrainTimedOut" }, { answer: { _tag: "DrainTimedOut" } })
    case "CallerLeft":
      return release({ _tag: "CallerLeft" }, { answer: undefined })
    default:
      return to(state)
  }
}

/** The caller may leave at any time, but only the outcome of the marker opens the barrier. */
function whileInLog(
  state: CutoverState & { readonly _tag: "Appending" | "Appended" },
  event: CutoverEvent
): Transition {
  const ifAwaited = (answer: CutoverAnswer) => ({ answer: state.isAwaited ? answer : undefined })
  switch (event._tag) {
    case "MarkerAppended":
      return to({ ...state, _tag: "Appended", index: event.index })
    case "MarkerRefused": {
      const refusal = { _tag: "MarkerRefused", rejection: event.rejection } as const
      return state._tag === "Appending" ? release(refusal, ifAwaited(refusal)) : to(state)
    }
    case "MarkerApplied": {
      const { outcome } = event
      if (outcome._tag === "CutOver") {
        return release(outcome, { ...ifAwaited(outcome), before: { _tag: "SetWrapFlag" } })
      }
      const dekChange = { _tag: "RaftDekChanged" } as const
      return release(dekChange, ifAwaited(dekChange))
    }
    case "TermLeft":
      return release({ _tag: "TermLeft" }, ifAwaited({ _tag: "OutcomeUnknown" }))
    case "CallerLeft":
      return to({ ...state, isAwaited: false })
    case "CallerTimedOut":
      return state.isAwaited
        ? to({ ...state, isAwaited: false }, answerAction({ _tag: "OutcomeUnknown" }))
        : to(state)
    default:
      return to(state)
  }
}

const to = (state: CutoverState, ...actions: ReadonlyArray<CutoverAction>): Transition => ({
  state,
  actions
})

const answerAction = (answer: CutoverAnswer): CutoverAction => ({ _tag: "Answer", answer })

const release = (
  end: CutoverEnd,
  {
    answer,
    before
  }: { readonly answer: CutoverAnswer | undefined; readonly before?: CutoverAction }
): Transition =>
  to(
    idle,
    ...(before === undefined ? [] : [before]),
    { _tag: "End", end },
    { _tag: "OpenBarrier" },
    ...(answer === undefined ? [] : [answerAction(answer)])
  )
