/**
 * The status of every member, and that of its encryption, put together by the one that is asked (SPEC §12).
 *
 * What must never happen: a member that is left out because it does not answer, or one that holds up
 * the answers of the others. Proof: `test/layers/front/EncryptionSurvey.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeStatus, SurveyedNode } from "../../domain/api/AdminApi.ts"

export class EncryptionSurvey extends Context.Service<
  EncryptionSurvey,
  {
    /**
     * Of each member that this node has applied, ascending by id, itself included. Takes
     * `NodeConfig.surveyTimeoutMillis` at most.
     */
    readonly read: Effect.Effect<ReadonlyArray<SurveyedNode>>
    /** Of each other member that answers within the same time, as it says itself. */
    readonly statuses: Effect.Effect<ReadonlyArray<NodeStatus>>
  }
>()("sealog/EncryptionSurvey") {}
