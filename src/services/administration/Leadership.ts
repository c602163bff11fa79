/**
 * Who leads the cluster, as this member sees it: for work that one member of all is to do.
 *
 * A leader that was cut off learns late that another one leads. So whatever two must not do at once takes
 * the term with it, as a fencing number that whoever is written to compares. Proof:
 * `test/layers/node/MemberMemory.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Stream from "effect/Stream"
import type { NodeName, Term } from "../../domain/Ids.ts"

export interface Leader {
  /** It rises with each election. */
  readonly term: Term
  /** `undefined` while there is none, or none is known here. */
  readonly nodeName: NodeName | undefined
  /** This member leads, and takes in writes. */
  readonly isHere: boolean
}

export class Leadership extends Context.Service<
  Leadership,
  {
    readonly current: () => Leader
    /** Begins with the current one; whoever is slow misses what was over meanwhile, never the last one. */
    readonly changes: Stream.Stream<Leader>
  }
>()("sealog/Leadership") {}
