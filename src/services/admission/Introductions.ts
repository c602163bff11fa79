/**
 * Whom this cluster takes in: what a member answers a node that introduces itself, and who has
 * (SPEC §3, §15).
 *
 * What must never happen: `Admitted` for a node that is no member, or for another data directory under
 * a member's name; memory that grows with strangers. Proof: `test/layers/admission/Introductions.test.ts`.
 */
import * as Context from "effect/Context"
import type { MemberId, NodeName } from "../../domain/Ids.ts"
import type { AdmissionAnswer } from "../../domain/peer/AdmissionAnswer.ts"
import type { Introduction } from "../../domain/peer/Introduction.ts"
import type { KnownMember } from "../../domain/peer/IntroductionBook.ts"

/** What the answers are made of. */
export interface ClusterView {
  /** As applied. */
  readonly members: () => Iterable<KnownMember>
  readonly leader: () => MemberId | undefined
}

export class Introductions extends Context.Service<
  Introductions,
  {
    /** `isLetIn` false: it comes over the network uninvited, and is answered only if it is a member. */
    readonly answer: (introduction: Introduction, isLetIn?: boolean) => AdmissionAnswer
    /** Of a node of this name that introduced itself to this member not long ago. */
    readonly newest: (nodeName: NodeName) => Introduction | undefined
    /** A member of this name was removed: whoever comes next under it introduces itself anew. */
    readonly forget: (nodeName: NodeName) => void
    /** Nodes that introduced themselves to this member not long ago and are no members. */
    readonly waiting: () => ReadonlyArray<Introduction>
    /** Called once; until then everybody waits. */
    readonly attach: (cluster: ClusterView) => void
  }
>()("sealog/Introductions") {}
