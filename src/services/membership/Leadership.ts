/**
 * The leader of the cluster as this member sees it. Use this service for work that only one member should do.
 *
 * Proof:
 * `test/layers/node/MemberMemory.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { NodeName, Term } from "../../domain/Ids.ts"

/** What one member knows about the leader. The knowledge can be out of date. */
export interface Leader {
  /** The term increases with each election. */
  readonly term: Term
  /** The leader's name, or `undefined` if this member knows of no leader. */
  readonly nodeName: NodeName | undefined
  /** Whether this member is the leader and accepts writes. */
  readonly isHere: boolean
}

/**
 * Reports which member is the leader. Use this service for work that only one member should do.
 *
 * A partitioned leader might not know yet that it has been replaced. If two members must never do the work at
 * once, send the term as a fencing token to the system that you write to. That system must reject older
 * terms.
 */
export class Leadership extends Context.Service<
  Leadership,
  {
    /** Returns the leader as this member sees it now, without asking another node. */
    readonly current: () => Leader
    /**
     * Streams the current leader, then each change. A slow consumer may miss intermediate changes, but always
     * receives the latest leader. When the node closes, the stream reports no leader, and ends.
     */
    readonly changes: Stream.Stream<Leader>
  }
>()("sealog/Leadership") {
  /** The current leader, as this member sees it. */
  static readonly leader: Effect.Effect<Leader, never, Leadership> = Leadership.useSync(
    (leadership) => leadership.current()
  )
}
