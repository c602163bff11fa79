/**
 * {@link Scrub} for every member, one after the other, from any of them (SPEC §18).
 *
 * Who asks goes through the plan by itself: so one member at a time is without its part of the work, and what
 * was interrupted goes on. Proof: `test/layers/front/ClusterScrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LeaderLost, NodeStopped, NotLeader } from "../../domain/engine/Errors.ts"
import type { LogIndex, MemberId } from "../../domain/Ids.ts"
import type { ScrubHeldUp } from "../../domain/scrub/Errors.ts"
import type { Planned, Readiness, Refusal } from "../../domain/scrub/ScrubPlan.ts"
import type { Scrubbed, ScrubFailure } from "./Scrub.ts"

interface Options {
  /** Also a member that is clean. */
  readonly again: boolean
}

export class ClusterScrub extends Context.Service<
  ClusterScrub,
  {
    /** Of this node. */
    readonly readiness: () => Readiness
    /** By the leader, who knows which entries a member still needs. */
    readonly plan: (options: Options) => Effect.Effect<
      {
        readonly cutoverIndex: LogIndex
        readonly members: ReadonlyArray<Planned>
        /** Of the last snapshot file that a member knows of. */
        readonly savedAtMillis?: number
      },
      LeaderLost | NodeStopped | NotLeader | Refusal
    >
    /** Returns when that member is done; interrupted, it stops. */
    readonly member: (
      member: MemberId,
      options: Options
    ) => Effect.Effect<Scrubbed, NotLeader | ScrubFailure | ScrubHeldUp>
  }
>()("sealog/ClusterScrub") {}
