/**
 * Proposes administrative commands. Each command gets its own entry, and bypasses both the queue of user
 * requests and the cutover's `QuiescenceBarrier`.
 *
 * Proof: `test/layers/store/Coordinator.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import {
  NodeStopped,
  ProposalSuperseded,
  ProposalTimedOut
} from "../../domain/replication/engine/Errors.ts"
import type { AppliedOutcome } from "../../domain/replication/engine/Outcome.ts"
import type { ProposalEvent } from "../../domain/replication/engine/PendingProposals.ts"
import { WrapFlag } from "../../services/encryption/WrapFlag.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import type { AdminContext, ProposeFailure } from "../../services/store/Coordinator.ts"

export const makeAdminister = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis } = yield* NodeConfig
  const space = yield* FreeSpace
  const wrapFlag = yield* WrapFlag
  const propose = (
    body: Uint8Array,
    { keep, term }: AdminContext,
    preceding: ReadonlyArray<Uint8Array>
  ) => {
    const settle = keep?.() ?? (() => {})
    const answer = Deferred.makeUnsafe<AppliedOutcome, ProposeFailure>()
    const refuse = (failure: ProposeFailure) => {
      settle()
      Deferred.doneUnsafe(answer, Effect.fail(failure))
    }
    const onEvent = (event: ProposalEvent) => {
      settle()
      if (event._tag === "TermLeft") return
      if (event._tag === "Applied") Deferred.doneUnsafe(answer, Effect.succeed(event.outcome))
      else Deferred.doneUnsafe(answer, Effect.fail(failureOf(event, proposalTimeoutMillis)))
    }
    const intake = engine.intake()
    const refusal = intake._tag === "Shut" ? intake.reason : space.refusal()
    if (refusal !== undefined) {
      refuse(refusal)
      return Effect.succeed(answer)
    }
    const [first, ...following] = [
      ...preceding.map((earlier) => ({ body: earlier, onEvent: () => {} })),
      { body, onEvent }
    ]
    const proposal = { ...first!, following, term, toBeSealed: wrapFlag.isSet() }
    // Append in a separate fiber, so that a rejection is handled even if the caller is interrupted.
    const append = Effect.match(engine.propose(proposal), {
      onSuccess: () => {},
      onFailure: refuse
    })
    return Effect.as(Effect.forkDetach(append, { startImmediately: true }), answer)
  }
  /** The entries `preceding` stand directly before the command, which is never applied without them. */
  return (
    body: Uint8Array,
    administering: AdminContext,
    preceding: ReadonlyArray<Uint8Array> = []
  ) =>
    Effect.uninterruptibleMask((restore) =>
      Effect.flatMap(
        Effect.suspend(() => propose(body, administering, preceding)),
        (answer) => restore(Deferred.await(answer))
      )
    )
})

export type Unapplied = Exclude<ProposalEvent, { readonly _tag: "Applied" | "TermLeft" }>

/**
 * Returns the error for a proposal that this node did not apply. `Covered` means that this node skipped the
 * entry by installing a snapshot. The outcome is then unknown, just as after a time-out, so the error is
 * `ProposalTimedOut`.
 */
export function failureOf(event: Unapplied, timeoutMillis: number): ProposeFailure {
  switch (event._tag) {
    case "Superseded":
      return new ProposalSuperseded({ index: event.index })
    case "Stopped":
      return new NodeStopped({ reason: event.reason })
    case "Covered":
      return new ProposalTimedOut({ timeoutMillis })
  }
}
