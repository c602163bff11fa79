/**
 * The gate on proposal intake that the cutover closes while it flips the wrap flag (SPEC §9, §12).
 *
 * Decisions are those of `domain/cutover/Barrier`; this adds only the waiting.
 *
 * **What a replacement keeps**
 * 1. From `close` until `open`, `letIn` answers false to each proposal of a user, and true to those of the
 *    encryption administration.
 * 2. Each user proposal that was let in counts until it is settled, or until a later term is entered.
 *    `drained` returns only when the barrier is closed and none counts. If it returns sooner, a write that
 *    was let in can come behind the marker, where the log refuses plaintext: its writer is told so.
 * 3. `opened` returns to all who wait for it. If it does not, their writes wait until they time out.
 * 4. All that is no effect is synchronous and throws nothing: the coordinator and the engine call it for
 *    each request.
 *
 * Proof: `test/domain/cutover/Barrier.test.ts`, `test/examples/OwnParts.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Barrier, ProposalSource } from "../../domain/cutover/Barrier.ts"
import type { Term } from "../../domain/Ids.ts"

export class QuiescenceBarrier extends Context.Service<
  QuiescenceBarrier,
  {
    readonly state: () => Barrier
    /** Counts a user proposal, or answers false: the barrier is closed to it. */
    readonly letIn: (options: { readonly source: ProposalSource; readonly term: Term }) => boolean
    /** `count` user proposals taken in during `term` are applied or have definitely failed. */
    readonly settle: (options: { readonly count: number; readonly term: Term }) => void
    /**
     * What was taken in before `term` is no longer waited for; called by the engine at every change of
     * term, and with the next one when it ceases to lead.
     */
    readonly enterTerm: (term: Term) => void
    readonly close: () => void
    readonly open: () => void
    /** Returns once the barrier is closed and no counted proposal is on its way. */
    readonly drained: Effect.Effect<void>
    /** Returns once the barrier is open. */
    readonly opened: Effect.Effect<void>
    /** How long it has been closed by now, in milliseconds; `undefined` while it is open. */
    readonly closedForMillis: () => number | undefined
    /** How long the barrier was closed last, in milliseconds; `undefined` if it never was. */
    readonly closedMillis: () => number | undefined
  }
>()("sealog/QuiescenceBarrier") {}
