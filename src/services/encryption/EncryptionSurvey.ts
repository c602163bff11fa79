/**
 * Collects the node status and the encryption status of every member. It works on any node (SPEC §12).
 *
 * A member that does not answer is still listed, and does not delay the answers of the others.
 * Proof: `test/layers/server/forwarding/EncryptionSurvey.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeStatus, SurveyedNode } from "../../domain/server/api/AdminApi.ts"

export class EncryptionSurvey extends Context.Service<
  EncryptionSurvey,
  {
    /**
     * Returns the encryption status of every member, including this node, sorted by id. The list of members
     * comes from this node's applied state. Takes at most `NodeConfig.surveyTimeoutMillis`.
     */
    readonly read: Effect.Effect<ReadonlyArray<SurveyedNode>>
    /** Returns the node status of each other member that answers within `NodeConfig.surveyTimeoutMillis`. */
    readonly statuses: Effect.Effect<ReadonlyArray<NodeStatus>>
  }
>()("sealog/EncryptionSurvey") {}
