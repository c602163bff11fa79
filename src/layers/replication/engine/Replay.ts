/**
 * Signals when a starting node has caught up with its own log (SPEC §8). Until then, the node's encryption
 * phase, revision and values are out of date.
 *
 * In a cluster with several voters, a member has caught up when it has applied all entries up to its stored
 * commit index. The member does not wait for later entries, because only a leader can say whether they are
 * committed. A sole voter has caught up when it is a ready leader and has applied its whole log. The signal
 * is also given if the engine stops first.
 * Proof: `test/layers/node/NodeStatus.test.ts`.
 */
import type * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import type { Applier } from "../../../services/replication/Applier.ts"
import type { Driver } from "./Driver.ts"

export interface Parts {
  readonly raft: Raft
  readonly applier: Applier["Service"]
  readonly driver: Driver
}

export class Replay {
  private readonly parts: Parts
  private readonly latch = Latch.makeUnsafe(false)

  constructor(parts: Parts) {
    this.parts = parts
  }

  get over(): Effect.Effect<void> {
    return this.latch.await
  }

  /** Called when the engine starts, after each round, and when the loop ends. */
  progressed(): void {
    if (!this.latch.isOpen() && this.hasCaughtUp()) this.latch.openUnsafe()
  }

  private hasCaughtUp(): boolean {
    const { applier, driver, raft } = this.parts
    if (driver.isStopped) return true
    const { commit, id, membership } = raft.status()
    if (applier.position.index < commit) return false
    const mayLead = driver.writer.renounced === undefined
    if (!Membership.isAlone(membership, id) || !mayLead) return true
    // A sole voter might not have campaigned yet, if it had many entries to apply at start-up.
    driver.members.campaignIfAlone()
    return driver.leadership.isReady
  }
}
