/**
 * Runs {@link Scrub} on every member in turn. You can call this service on any member (SPEC §18).
 *
 * The caller first calls `plan`, and then calls `member` for each member in the plan. Only one member is busy
 * at a time, and an interrupted scrub can be resumed.
 * Proof: `test/layers/server/forwarding/ClusterScrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { ScrubHeldUp } from "../../domain/encryption/scrub/Errors.ts"
import type {
  Planned,
  Readiness,
  Refusal,
  Request
} from "../../domain/encryption/scrub/ScrubPlan.ts"
import type { LogIndex, MemberId } from "../../domain/Ids.ts"
import type { LeaderLost, NodeStopped, NotLeader } from "../../domain/replication/engine/Errors.ts"
import type { PayloadOf, SuccessOf } from "../../domain/server/api/Operations.ts"
import type { Scrubbed, ScrubFailure } from "./Scrub.ts"

export class ClusterScrub extends Context.Service<
  ClusterScrub,
  {
    /** Reports whether this node's files are clean, how much space a scrub needs, and how much is free. */
    readonly readiness: () => Readiness
    /** Measures the room that a member needs for the rest of the encryption. */
    readonly room: (
      request: PayloadOf<"EncryptionRoom">
    ) => Effect.Effect<SuccessOf<"EncryptionRoom">, NodeStopped | NotLeader | ScrubHeldUp>
    /** Plans the scrub. This runs on the leader, which knows which entries each member still needs. */
    readonly plan: (options: Request) => Effect.Effect<
      {
        readonly cutoverIndex: LogIndex
        readonly members: ReadonlyArray<Planned>
        /** The time of the most recent backup (snapshot file) that any member knows of. */
        readonly savedAtMillis?: number
      },
      LeaderLost | NodeStopped | NotLeader | Refusal
    >
    /**
     * Scrubs one member and waits for the scrub to finish. Interrupting the call stops the member's scrub.
     * The member refuses if another member is being scrubbed, or does not answer.
     */
    readonly member: (
      member: MemberId,
      options: Request
    ) => Effect.Effect<Scrubbed, NotLeader | ScrubFailure | ScrubHeldUp>
  }
>()("sealog/ClusterScrub") {}
