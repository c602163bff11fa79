/**
 * The leader of the cluster as this member sees it. Use it for work that only one member should do.
 *
 * A leader that was cut off learns late that it has been replaced. If two members must never do the work at
 * once, pass the term as a fencing number to the system that you write to, and compare it there. Proof:
 * `test/layers/node/MemberMemory.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Stream from "effect/Stream"
import type { NodeName, Term } from "../../domain/Ids.ts"

export interface Leader {
  /** The term increases with each election. */
  readonly term: Term
  /** `undefined` while there is no leader, or this member does not know it. */
  readonly nodeName: NodeName | undefined
  /** Whether this member is the leader and accepts writes. */
  readonly isHere: boolean
}

export class Leadership extends Context.Service<
  Leadership,
  {
    readonly current: () => Leader
    /** Starts with the current leader. A slow consumer may miss changes, but always gets the latest. */
    readonly changes: Stream.Stream<Leader>
  }
>()("sealog/Leadership") {}
