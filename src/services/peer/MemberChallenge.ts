/**
 * Asks another node for its capabilities (SPEC §14). The node is a member, or is waiting for admission.
 *
 * The answer to a different challenge is never returned. The caller sets the time-out.
 * Proof: `test/contracts/MemberChallenge.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityAnswer } from "../../domain/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../domain/capability/Challenge.ts"
import type { UnreachableDetail } from "../../domain/capability/Reason.ts"
import type { Candidate } from "../encryption/CapabilityGate.ts"

export class MemberChallenge extends Context.Service<
  MemberChallenge,
  {
    /** Fails with the reason if no answer arrives. The caller checks the answer and the identity in it. */
    readonly ask: (
      node: Candidate,
      challenge: Challenge
    ) => Effect.Effect<CapabilityAnswer, UnreachableDetail>
  }
>()("sealog/MemberChallenge") {}
