/**
 * Asks another node which formats and data keys it can use (SPEC §14). The node is a member, or is waiting to
 * join.
 *
 * The question is called a challenge. A call never returns the answer to a different challenge. Calls have no
 * time-out, so the caller must add one.
 * Proof: `test/contracts/MemberChallenge.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Endpoint } from "../../domain/Endpoint.ts"
import type { CapabilityAnswer } from "../../domain/encryption/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../domain/encryption/capability/Challenge.ts"
import type { UnreachableDetail } from "../../domain/encryption/capability/Reason.ts"
import type { Candidate } from "../encryption/CapabilityGate.ts"

export class MemberChallenge extends Context.Service<
  MemberChallenge,
  {
    /**
     * Looks up the host of an address, with a time limit of its own. A challenge to the returned address
     * needs no lookup. A network without host names omits this method.
     */
    readonly resolve?: (address: Endpoint) => Effect.Effect<Endpoint, UnreachableDetail>
    /**
     * Sends the challenge, and fails if no answer arrives. The caller must verify the answer and its sender.
     */
    readonly ask: (
      node: Candidate,
      challenge: Challenge
    ) => Effect.Effect<CapabilityAnswer, UnreachableDetail>
  }
>()("sealog/MemberChallenge") {}
