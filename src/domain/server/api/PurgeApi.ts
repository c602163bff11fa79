/**
 * The RPC contract of a purge (SPEC §27).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Purge.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import * as Ids from "../../Ids.ts"
import { graceMillisMax } from "../../replication/log/PurgeCommand.ts"
import { stages } from "../../storage/PurgeRecord.ts"
import { proposeFailures } from "./ProposeFailures.ts"

export const GraceMillis = Schema.Int.check(
  Schema.isBetween({ minimum: 0, maximum: graceMillisMax })
)

/** The cursor of such a rewrite may be a deleted name. */
export const unfinishedRewrite =
  "a rewrite that release 2.0.0 began is unfinished; end it with `sealog encryption rewrite`"

export const PurgeWork = Schema.Struct({
  /** What the leader waits for or removes. */
  activity: Schema.Literals(["grace", "results", "rewrite", "history"]),
  /** What is left of the activity: seconds, sessions, about that many rows, or revisions. */
  leftCount: Schema.Int
})
export type PurgeWork = typeof PurgeWork.Type

/** The expired keys that the leader must delete before the purge can begin (SPEC §28). */
export const PurgeBacklog = Schema.Struct({
  /** The latest deadline that the purge waits for. */
  dueMillis: Schema.Int,
  /** How many expired keys this leader has deleted since its start. */
  expiredCount: Schema.Int
})
export type PurgeBacklog = typeof PurgeBacklog.Type

/** The leader's view of the latest purge. A refusal is a field, so that the API gains no error tag. */
export const PurgeStatus = Schema.Struct({
  refusal: Schema.optionalKey(Schema.Literals(["level", "database"])),
  purge: Schema.optionalKey(
    Schema.Struct({
      stage: Schema.Literals(stages),
      revision: Ids.Revision,
      begunIndex: Ids.LogIndex,
      endedIndex: Ids.LogIndex,
      graceMillis: Schema.Int
    })
  ),
  /** Present if `PurgeBegin` must be sent again. Without `dueMillis`, that request is refused instead. */
  backlog: Schema.optionalKey(PurgeBacklog),
  /** Present until the stage `files`. */
  work: Schema.optionalKey(PurgeWork),
  /** Why the leader's last step failed. The leader keeps trying. */
  obstacle: Schema.optionalKey(Schema.String)
})
export type PurgeStatus = typeof PurgeStatus.Type

const answer = { success: PurgeStatus, error: Schema.Union(proposeFailures) }

export class PurgeApi extends RpcGroup.make(
  /** Begins a purge at the current revision. It replaces any earlier purge, and covers that purge's data. */
  Rpc.make("PurgeBegin", {
    payload: {
      graceMillis: GraceMillis,
      /** The purge covers the keys that were due at this time. A time in the future means now. */
      dueMillis: Schema.optional(Schema.Int)
    },
    ...answer
  }),
  Rpc.make("PurgeStatus", answer),
  /** Records that every member has passed the closing check of this purge. */
  Rpc.make("PurgeFinish", { payload: { begunIndex: Ids.LogIndex }, ...answer })
) {}
