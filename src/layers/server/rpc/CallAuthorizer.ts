/**
 * Authorizes each call in a frame. A frame is a batch of calls that a client sends as one request (SPEC §21).
 *
 * Every call in a frame from a remote caller is authorized. Proof: `test/layers/server/rpc/KvFrames.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import type { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import type * as KvFrame from "../../../domain/server/api/KvFrame.ts"

export interface CallJudging {
  /** Returns a function that authorizes calls against the grants that this node has applied so far. */
  readonly now: () => AccessPolicy.Judge
  /**
   * Replaces each denial with `NotLeader`, if it may rest on outdated rights. `refusalAt` judges one call of
   * the frame again. The client retries that call, so no call waits here before it runs.
   */
  readonly confirm: (
    answers: ReadonlyArray<KvFrame.Answer>,
    refusalAt: (judge: AccessPolicy.Judge, place: number) => AccessDenied | undefined
  ) => Effect.Effect<ReadonlyArray<KvFrame.Answer>>
  /** Logs that a call was refused. */
  readonly refused: (request: string, refusal: AccessDenied) => void
}

/**
 * The authorizer for the current frame. It must always be provided. The default throws, so that a missing
 * authorizer never lets a call through.
 */
export const CallAuthorizer = Context.Reference<CallJudging>("sealog/CallJudge", {
  defaultValue: () => {
    throw new Error("a frame was served without CallJudge, so its calls cannot be authorized")
  }
})
