/**
 * Judges the calls of a frame for the request that a fibre serves (SPEC §21).
 *
 * What must never happen: a frame served without it that somebody else has sent. Proof:
 * `test/layers/rpc/KvFrames.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Judgement from "../../domain/access/Judgement.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"

export interface CallJudging {
  /** By what is applied at this moment. */
  readonly now: () => Judgement.Judge
  /** Tells who runs the cluster that a call was refused. */
  readonly refused: (request: string, refusal: AccessDenied) => void
}

/** Without one, which is a mistake, nothing is allowed. */
export const CallJudge = Context.Reference<CallJudging>("sealog/CallJudge", {
  defaultValue: () => {
    throw new Error("every frame has a judge")
  }
})
