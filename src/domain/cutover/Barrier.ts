/**
 * The quiescence barrier as a pure transition function (SPEC §9, §12).
 *
 * The barrier decides whether a proposal is admitted, and counts the user proposals in flight.
 * `QuiescenceBarrier` adds the ability to wait. The count never rises while the barrier is closed. The
 * barrier is never reported as drained while a user proposal of the current term is in flight.
 * Proof: `test/domain/cutover/Barrier.test.ts`.
 */
import type { Term } from "../Ids.ts"
import { invariant } from "../Invariant.ts"

/** The origin of a proposal. A closed barrier blocks `user` proposals and admits `encryptionAdmin` ones. */
export type ProposalSource = "user" | "encryptionAdmin"

export interface Barrier {
  readonly isClosed: boolean
  /** The term in which the counted proposals were admitted. */
  readonly term: Term
  /** User proposals admitted during `term` that have neither been applied nor definitely failed. */
  readonly inflightCount: number
}

export const initial: Barrier = { isClosed: false, term: 0 as Term, inflightCount: 0 }

/**
 * Admits a proposal, or returns `undefined` if the proposal is refused. Only user proposals of the newest
 * term are counted, because the engine refuses proposals of earlier terms.
 */
export function letIn(
  barrier: Barrier,
  { source, term }: { readonly source: ProposalSource; readonly term: Term }
): Barrier | undefined {
  if (source === "encryptionAdmin") return barrier
  if (barrier.isClosed) return undefined
  const inTerm = enterTerm(barrier, term)
  return term === inTerm.term ? { ...inTerm, inflightCount: inTerm.inflightCount + 1 } : inTerm
}

/** Records that `count` user proposals were applied or have definitely failed. Ignores other terms. */
export function settle(
  barrier: Barrier,
  { count, term }: { readonly count: number; readonly term: Term }
): Barrier {
  if (term !== barrier.term) return barrier
  invariant(count <= barrier.inflightCount, "no more proposals settle than were let in")
  return { ...barrier, inflightCount: barrier.inflightCount - count }
}

/** Moves to `term`, and stops waiting for the proposals admitted in earlier terms. */
export function enterTerm(barrier: Barrier, term: Term): Barrier {
  return term <= barrier.term ? barrier : { ...barrier, term, inflightCount: 0 }
}

export const close = (barrier: Barrier): Barrier => ({ ...barrier, isClosed: true })

export const open = (barrier: Barrier): Barrier => ({ ...barrier, isClosed: false })

/** Returns whether the barrier is closed and no user proposal is in flight. */
export const isDrained = (barrier: Barrier): boolean =>
  barrier.isClosed && barrier.inflightCount === 0
