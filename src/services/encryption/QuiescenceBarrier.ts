/**
 * Blocks new user proposals while the cutover turns on log encryption (SPEC §9, §12).
 *
 * `domain/encryption/cutover/Barrier` makes the decisions; this service only adds the waiting.
 *
 * Proof: `test/domain/encryption/cutover/Barrier.test.ts`, `test/examples/OwnParts.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Barrier, ProposalSource } from "../../domain/encryption/cutover/Barrier.ts"
import type { Term } from "../../domain/Ids.ts"

/**
 * Blocks new user writes during the cutover, and waits for the writes in flight (SPEC §12).
 *
 * **What a replacement must guarantee**
 * 1. Between `close` and `open`, `letIn` returns false for `user` proposals and true for `encryptionAdmin`
 *    proposals.
 * 2. An admitted user proposal is in flight until `settle` is called for it, or `enterTerm` is called with a
 *    later term. `drained` returns only when the barrier is closed and no user proposal is in flight. If it
 *    returned earlier, an admitted plaintext write could land after the cutover marker, and the log would
 *    refuse that write.
 * 3. `open` resumes every fiber that waits for `opened`. Without this rule, the blocked writes would time
 *    out.
 * 4. Methods that do not return an `Effect` are synchronous and never throw, because the coordinator and the
 *    engine call them for each request.
 */
export class QuiescenceBarrier extends Context.Service<
  QuiescenceBarrier,
  {
    /** Returns whether the barrier is closed, and how many user proposals are in flight. */
    readonly state: () => Barrier
    /** Returns true if the proposal may pass the barrier. A user proposal that passes counts as in flight. */
    readonly letIn: (options: {
      /** A closed barrier blocks only `user` proposals. */
      readonly source: ProposalSource
      /** The term in which the leader accepts the proposal. */
      readonly term: Term
    }) => boolean
    /**
     * Reports that `count` user proposals from `term` have ended: each was applied or has definitely failed.
     */
    readonly settle: (options: {
      /** The number of proposals that are no longer in flight. */
      readonly count: number
      /** The term in which these proposals were admitted. */
      readonly term: Term
    }) => void
    /**
     * Removes the proposals of all terms before `term` from the in-flight count. The engine calls this
     * whenever the term changes. When the node stops leading, the engine calls this with the next term.
     */
    readonly enterTerm: (term: Term) => void
    /** Blocks new user proposals, and returns at once. To wait for the proposals in flight, use `drained`. */
    readonly close: () => void
    /** Admits user proposals again, and resumes every fiber that waits for `opened`. */
    readonly open: () => void
    /** Returns once the barrier is closed and no admitted user proposal is in flight. */
    readonly drained: Effect.Effect<void>
    /** Returns once the barrier is open. */
    readonly opened: Effect.Effect<void>
    /** Returns how many milliseconds the barrier has been closed, or `undefined` while it is open. */
    readonly closedForMillis: () => number | undefined
    /**
     * Returns how many milliseconds the barrier had been closed when it last reopened. Returns `undefined` if
     * the barrier has never reopened.
     */
    readonly closedMillis: () => number | undefined
  }
>()("sealog/QuiescenceBarrier") {}
