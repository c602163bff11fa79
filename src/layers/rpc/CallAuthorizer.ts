/**
 * Authorizes each call in a frame. A frame is a batch of calls that a client sends as one request (SPEC §21).
 *
 * Every call in a frame from a remote caller is authorized. Proof: `test/layers/rpc/KvFrames.test.ts`.
 */
import * as Context from "effect/Context"
import type * as AccessPolicy from "../../domain/access/AccessPolicy.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"

export interface CallJudging {
  /** Returns a function that authorizes calls against the grants that this node has applied so far. */
  readonly now: () => AccessPolicy.Judge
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
