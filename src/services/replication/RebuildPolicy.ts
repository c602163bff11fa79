/**
 * Says when a member rebuilds its state, and how long it waits for a peer (SPEC §26).
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

export interface RebuildPolicy {
  /** If true, the node rebuilds its state at this start, even without a mark. */
  readonly isForced: boolean
  /** The shortest time between two automatic rebuilds. */
  readonly intervalMillis: number
  /** How long a node keeps its old state after it has found no donor. */
  readonly retryMillis: number
  /** How long a starting node keeps asking its peers. A transfer that has begun may take longer. */
  readonly waitMillis: number
  /** Runs before the node asks its peers. */
  readonly onBegin: Effect.Effect<void>
}

export const defaultPolicy: RebuildPolicy = {
  isForced: false,
  intervalMillis: 86_400_000,
  retryMillis: 600_000,
  waitMillis: 30_000,
  onBegin: Effect.void
}

export const RebuildPolicy: Context.Reference<RebuildPolicy> = Context.Reference(
  "sealog/RebuildPolicy",
  {
    defaultValue: () => defaultPolicy
  }
)
