/**
 * The registry in which `MemberConnectionMemory` finds the nodes of one process. The registry outlives the
 * nodes, so that a node can be reopened.
 *
 * Proof: `test/layers/server/forwarding/MemberConnection.test.ts`.
 */
import type { MemberId } from "../../../domain/Ids.ts"
import type { Member } from "../../../services/server/MemberConnection.ts"

export class MemoryMembers {
  /** Whether the link between two members is cut. */
  isCut: (from: MemberId, to: MemberId) => boolean = () => false
  private readonly nodes = new Map<MemberId, Member>()

  join(id: MemberId, node: Member): void {
    this.nodes.set(id, node)
  }

  leave(id: MemberId, node: Member): void {
    if (this.nodes.get(id) === node) this.nodes.delete(id)
  }

  at(id: MemberId): Member | undefined {
    return this.nodes.get(id)
  }
}
