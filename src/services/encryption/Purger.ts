/** The leader's part of a purge: removes the copies of deleted data from the replicated state (SPEC §27). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LogIndex } from "../../domain/Ids.ts"
import type { LeaderLost } from "../../domain/replication/engine/Errors.ts"
import type { PurgeStatus } from "../../domain/server/api/PurgeApi.ts"
import type { ProposeFailure } from "../store/Coordinator.ts"

type Answer = Effect.Effect<PurgeStatus, LeaderLost | ProposeFailure>

export class Purger extends Context.Service<
  Purger,
  {
    /** Returns once the purge has begun. Any leader then continues it up to the stage `files`. */
    readonly begin: (graceMillis: number, dueMillis?: number) => Answer
    /** Includes every step that was committed before the call. */
    readonly status: Answer
    /** Records that the closing check has passed. Does nothing if a newer purge has begun. */
    readonly finish: (begunIndex: LogIndex) => Answer
  }
>()("sealog/Purger") {}
