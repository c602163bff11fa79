/**
 * Lets the removal of a KEK ask how far each member has come with the previous key change (SPEC §18). The
 * node's front provides the function for each request, because the front owns the connections to the members.
 *
 * Proof: `test/layers/membership/NodeKeyWait.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { MemberId } from "../../domain/Ids.ts"
import type { EncryptionStatus } from "../../domain/server/api/AdminApi.ts"

/** Returns the member's status, or `undefined` if the member does not answer in time. */
export type StatusOf = (
  member: MemberId
) => Effect.Effect<
  Pick<EncryptionStatus, "appliedIndex" | "isKeyChangePending" | "kek"> | undefined
>

/** The value is `undefined` on a node without a front. */
export const MemberKeyStatus: Context.Reference<StatusOf | undefined> = Context.Reference<
  StatusOf | undefined
>("sealog/MemberKeyStatus", { defaultValue: () => undefined })
