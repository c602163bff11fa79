/**
 * I4 of SPEC §19: an entry is durable on a quorum at the moment it is committed, and therefore when it is
 * acknowledged. Checked when a leader's commit index advances, and when a client gets its answer.
 */
import type { Membership } from "../../../src/domain/replication/raft/Membership.ts"
import type { Findings } from "../Findings.ts"

export interface Claim {
  readonly name: string
  readonly index: number
  readonly term: number
  readonly membership: Membership
  /** Returns whether the disk of the member with this id holds the entry. */
  readonly holds: (member: number) => boolean
}

export class DurableOnQuorum {
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  committed({ holds, index, membership, name, term }: Claim): void {
    for (const half of [membership.voters, membership.votersOutgoing]) {
      const holders = half.filter(holds)
      if (half.length === 0 || holders.length > half.length / 2) continue
      const text = `${name} treated ${term}/${index} as committed, durable on ${holders.length}`
      this.findings.violated("I4", `${text} of ${half.length}`)
    }
  }
}
