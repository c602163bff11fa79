/**
 * A pure state machine for the cutover (SPEC §12). The cutover turns on log encryption: it closes the barrier
 * to pause writes, then appends a marker entry. The machine decides the next step, when the barrier opens,
 * and what the caller receives. A run is one attempt at the cutover.
 *
 * **Invariants**
 * 1. Once the marker might be in the log, the barrier stays closed until the marker is applied, the marker is
 *    refused, or the node leaves the term.
 * 2. Every run that closes the barrier reopens the barrier when the run ends.
 * 3. The caller receives at most one answer, and the answer is correct.
 *
 * Proof: `test/domain/encryption/cutover/CutoverMachine.test.ts` visits every state of the machine.
 * `CutoverModel.test.ts` visits every combined state of the machine, the barrier and a model of their
 * environment.
 */

import type { LogIndex, Term } from "../../Ids.ts"
import type {
  LeaderNotReady,
  NodeStopped,
  NotLeader,
  TooManyProposals
} from "../../replication/engine/Errors.ts"
import type { CutoverInFlight } from "../Errors.ts"

/** The current step of the cutover. The state is `Idle` when no cutover is running. */
export type CutoverState =
  | { readonly _tag: "Idle" }
  /**
   * The barrier is closed, and the user proposals in flight are finishing. The marker is not proposed yet.
   */
  | { readonly _tag: "Draining"; readonly term: Term }
  /** The marker was handed to the engine, which has not responded yet. The marker might be in the log. */
  | { readonly _tag: "Appending"; readonly term: Term; readonly isAwaited: boolean }
  /** The marker is in this node's log. Whether the marker will be applied or replaced is not known yet. */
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

/** Why the engine refused the marker. After these errors, the marker is not in the log and never will be. */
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
   * The node has stopped, or has left the term in which it appended the marker. Winning a later election also
   * counts as leaving the term.
   */
  | { readonly _tag: "TermLeft" }

/** How a cutover attempt ended. */
export type CutoverEnd =
  | { readonly _tag: "CutOver"; readonly cutoverIndex: LogIndex }
  | { readonly _tag: "RaftDekChanged" }
  | { readonly _tag: "DrainTimedOut" }
  | { readonly _tag: "CallerLeft" }
  | { readonly _tag: "MarkerRefused"; readonly rejection: MarkerRejection }
  /**
   * This node's term ended before the marker was applied. The next leader either commits the marker or
   * replaces it (SPEC §13).
   */
  | { readonly _tag: "TermLeft" }

/** The answer that the caller of the cutover receives. */
export type CutoverAnswer =
  | Exclude<CutoverEnd, { readonly _tag: "CallerLeft" | "TermLeft" }>
  /**
   * The caller's wait ended before the outcome was known. The marker might be in the log, and might still be
   * committed or replaced.
   */
  | { readonly _tag: "OutcomeUnknown" }

/** The actions that `CutoverLive` performs. A transition returns its actions in the order declared here. */
export type CutoverAction =
  | { readonly _tag: "CloseBarrier" }
  | { readonly _tag: "ProposeMarker"; readonly term: Term }
  | { readonly _tag: "SetWrapFlag" }
  /**
   * The action that records how the cutover attempt ended. It must run before `OpenBarrier`, because a
   * waiting fiber can start a new cutover as soon as the barrier opens.
   */
  | { readonly _tag: "End"; readonly end: CutoverEnd }
  | { readonly _tag: "OpenBarrier" }
  | { readonly _tag: "Answer"; readonly answer: CutoverAnswer }

export interface Transition {
  readonly state: CutoverState
  readonly actions: ReadonlyArray<CutoverAction>
}

export const idle: CutoverState = { _tag: "Idle" }

/** Returns whether a cutover is in progress. If so, a request for another cutover is refused. */
export const isInFlight = (state: CutoverState): boolean => state._tag !== "Idle"

/** Returns the next state and the actions to perform. Ignores an event that does not fit the state. */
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
 * Handles an event while the cutover waits for the proposals in flight. In this state, the cutover can still
 * be abandoned. A change of the Raft term needs no special handling: the wait ends, and the cutover proposes
 * its marker with the old term. The engine refuses that marker, and the refusal ends this attempt at the
 * cutover.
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

/**
 * Handles an event while the marker might be in the log. The barrier stays closed even if the caller stops
 * waiting.
 */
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
