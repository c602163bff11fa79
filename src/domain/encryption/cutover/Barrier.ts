/**
 * The quiescence barrier, which pauses user writes during the switch to an encrypted log. This module defines
 * the barrier's state and its pure transitions (SPEC §9, §12).
 *
 * The barrier decides whether a proposal is admitted, and counts the user proposals in flight. Their number
 * never rises while the barrier is closed. A closed barrier is *drained* once every user proposal of the
 * current term has finished. The service `QuiescenceBarrier` lets a caller wait until then.
 * Proof: `test/domain/encryption/cutover/Barrier.test.ts`.
 */
import type { Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"

/** The origin of a proposal. A closed barrier blocks `user` proposals and admits `encryptionAdmin` ones. */
export type ProposalSource = "user" | "encryptionAdmin"

/** The state of the barrier. It is immutable: the functions of this module return the next state. */
export interface Barrier {
  /** Whether new user proposals are blocked. */
  readonly isClosed: boolean
  /** The term in which the counted proposals were admitted. */
  readonly term: Term
  /** The number of user proposals that were admitted in `term` and have no final outcome yet. */
  readonly inflightCount: number
}

/** The barrier when a node starts: open, with no proposal in flight. */
export const initial: Barrier = { isClosed: false, term: 0 as Term, inflightCount: 0 }

/**
 * Returns the next state if the barrier admits the proposal, and `undefined` otherwise.
 *
 * Admitting a user proposal adds 1 to `inflightCount`. The exception is a proposal whose term is older than
 * the barrier's term. The engine will refuse such a proposal, so the barrier need not wait for it.
 */
export function letIn(
  barrier: Barrier,
  {
    source,
    term
  }: {
    /** A closed barrier blocks only `user` proposals. */
    readonly source: ProposalSource
    /** The term in which the leader accepts the proposal. */
    readonly term: Term
  }
): Barrier | undefined {
  if (source === "encryptionAdmin") return barrier
  if (barrier.isClosed) return undefined
  const inTerm = enterTerm(barrier, term)
  return term === inTerm.term ? { ...inTerm, inflightCount: inTerm.inflightCount + 1 } : inTerm
}

/**
 * Records that `count` user proposals were applied or have definitely failed. Does nothing if they were
 * admitted in an earlier term, because `inflightCount` has been reset since then.
 */
export function settle(
  barrier: Barrier,
  {
    count,
    term
  }: {
    /** The number of proposals that are no longer in flight. */
    readonly count: number
    /** The term in which these proposals were admitted. */
    readonly term: Term
  }
): Barrier {
  if (term !== barrier.term) return barrier
  invariant(count <= barrier.inflightCount, "only proposals that are in flight can finish")
  return { ...barrier, inflightCount: barrier.inflightCount - count }
}

/**
 * Advances the barrier to `term` if that term is newer. The proposals that were admitted in earlier terms
 * then no longer count as in flight.
 */
export function enterTerm(barrier: Barrier, term: Term): Barrier {
  return term <= barrier.term ? barrier : { ...barrier, term, inflightCount: 0 }
}

/** Blocks new user proposals. A proposal in flight stays counted until it is applied or has failed. */
export const close = (barrier: Barrier): Barrier => ({ ...barrier, isClosed: true })

/** Admits user proposals again. */
export const open = (barrier: Barrier): Barrier => ({ ...barrier, isClosed: false })

/** Returns whether the barrier is closed and no user proposal is in flight. */
export const isDrained = (barrier: Barrier): boolean =>
  barrier.isClosed && barrier.inflightCount === 0
