/**
 * Answers nodes that ask to join the cluster, and remembers their recent requests (SPEC §3, §15). Such a
 * request is called an *introduction*.
 *
 * A node gets the answer `Admitted` only if the member list already includes that node, with a matching name
 * and data directory. Memory use is bounded, even if many unknown nodes connect. Proof:
 * `test/layers/node/joining/Introductions.test.ts`.
 */
import * as Context from "effect/Context"
import type { MemberId, NodeName } from "../../domain/Ids.ts"
import type { AdmissionAnswer } from "../../domain/replication/peer/AdmissionAnswer.ts"
import type { Introduction } from "../../domain/replication/peer/Introduction.ts"
import type { KnownMember } from "../../domain/replication/peer/IntroductionBook.ts"

/** What this member knows about the cluster. It needs this to answer requests to join. */
export interface ClusterView {
  /** The members in the applied state. */
  readonly members: () => Iterable<KnownMember>
  readonly leader: () => MemberId | undefined
}

export class Introductions extends Context.Service<
  Introductions,
  {
    /**
     * Answers a node that asks to join. `isLetIn` is false for a remote node without a valid invitation. Such
     * a node is refused unless it is already a member.
     */
    readonly answer: (introduction: Introduction, isLetIn?: boolean) => AdmissionAnswer
    /** Returns the latest request to join from the node with this name, if the request is recent. */
    readonly newest: (nodeName: NodeName) => Introduction | undefined
    /** Forgets a removed member's request to join. The next node with this name must send its own request. */
    readonly forget: (nodeName: NodeName) => void
    /** Returns the non-members that recently introduced themselves and are waiting for `member add`. */
    readonly waiting: () => ReadonlyArray<Introduction>
    /**
     * Gives this service access to the member list and the leader. This method is called once. Before that
     * call, every node that asks to join gets the answer `Waiting`.
     */
    readonly attach: (cluster: ClusterView) => void
  }
>()("sealog/Introductions") {}
