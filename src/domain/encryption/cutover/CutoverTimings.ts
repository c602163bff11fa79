/**
 * Measures how long each step of a cutover took on the node that ran it. The timings are derived from the
 * transitions of `CutoverMachine` (SPEC §12).
 *
 * Timings stay on this node and are lost on restart, because replicated state has no clock. Durations are in
 * milliseconds, and points in time are in milliseconds since the barrier closed. A step's duration is
 * recorded when the step ends. A step without a duration is either in progress or was never reached.
 * Proof: `test/domain/encryption/cutover/CutoverTimings.test.ts`.
 */
import type { Term } from "../../Ids.ts"
import type { CutoverEnd, CutoverState } from "./CutoverMachine.ts"

/** The timed steps, in order. The barrier is still open during the first two steps. */
export const steps = ["gate", "registration", "drain", "append", "apply"] as const
/** The name of a timed step of the cutover. */
export type Step = (typeof steps)[number]

/** The durations of the steps before the barrier closed, in milliseconds. */
export interface Preceding {
  /** The time spent checking that every member can take part in encryption. */
  readonly gate: number
  /** The time spent registering the leader. A leader must register before it encrypts log entries. */
  readonly registration: number
}

/** How long each step of a cutover took. The node that ran the cutover forgets the timings on restart. */
export interface CutoverTimings {
  /** The Raft term in which the cutover ran. */
  readonly term: Term
  /** The duration of each finished step. If a step failed, its duration ends at the failure. */
  readonly stepMillis: Preceding & { readonly [Later in Exclude<Step, keyof Preceding>]?: number }
  /** When the current step began, in milliseconds since the barrier closed. */
  readonly stepBeganAt: number
  /** `undefined` while the cutover is in progress. */
  readonly ended: Ended | undefined
}

/** The end of a cutover, successful or not. */
export interface Ended {
  /** How the cutover ended. `CutOver` means that the log is now encrypted. */
  readonly end: CutoverEnd["_tag"]
  /** How long user writes were blocked. */
  readonly barrierClosedMillis: number
}

/** Returns the initial timings of a cutover that has just closed the barrier. */
export const began = (term: Term, preceding: Preceding): CutoverTimings => ({
  term,
  stepMillis: preceding,
  stepBeganAt: 0,
  ended: undefined
})

/**
 * Records the duration of the step that ended at time `at`. `from` is the state that the machine has just
 * left.
 */
export function left(timings: CutoverTimings, from: CutoverState, at: number): CutoverTimings {
  const step = stepOf(from)
  if (step === undefined) return timings
  const stepMillis = { ...timings.stepMillis, [step]: at - timings.stepBeganAt }
  return { ...timings, stepMillis, stepBeganAt: at }
}

/** Records that the cutover ended and opened the barrier at time `at`. */
export function ended(
  timings: CutoverTimings,
  end: CutoverEnd["_tag"],
  at: number
): CutoverTimings {
  const { stepMillis } = timings
  const isApplied = end === "CutOver" || end === "RaftDekChanged"
  return {
    ...timings,
    // If the marker was appended and applied in the same event-loop turn, the apply step was never timed.
    // Record 0 for that step.
    stepMillis: isApplied ? { ...stepMillis, apply: stepMillis.apply ?? 0 } : stepMillis,
    ended: { end, barrierClosedMillis: at }
  }
}

/** Returns the step that is in progress in this state. */
function stepOf({ _tag }: CutoverState): Exclude<Step, keyof Preceding> | undefined {
  switch (_tag) {
    case "Idle":
      return undefined
    case "Draining":
      return "drain"
    case "Appending":
      return "append"
    case "Appended":
      return "apply"
  }
}
