/**
 * Tracks the proposals in this node's log that have not been answered yet (SPEC §7).
 *
 * An applied entry is matched to its proposer by index, term and proposal id, so no proposer gets the result
 * of another entry. A proposal stays pending even if its entry is overwritten in this node's log, because
 * another member might still have the entry, become the leader and commit it. The proposal fails only when a
 * different entry is applied at its index. The engine's limit on uncommitted bytes also limits the number of
 * pending proposals.
 * Proof: `test/domain/replication/engine/PendingProposals.test.ts`.
 */
import type { LogIndex, ProposalId, Term } from "../../Ids.ts"
import type { Entry } from "../raft/Entry.ts"
import type { Position } from "../raft/Position.ts"
import type { AppliedOutcome } from "./Outcome.ts"

/**
 * Tells a proposer what has happened to its proposal. The proposer's handler runs in the engine's fiber, so
 * it must be quick and must not throw.
 */
export type ProposalEvent =
  /** Final event: the proposal was applied. */
  | { readonly _tag: "Applied"; readonly position: Position; readonly outcome: AppliedOutcome }
  /** Final event: another entry was applied at this index. */
  | { readonly _tag: "Superseded"; readonly index: LogIndex }
  /** Final event: this node skipped the index by installing a snapshot, so the outcome is unknown. */
  | { readonly _tag: "Covered" }
  /** This node no longer leads in the proposal's term. The entry may still be applied. */
  | { readonly _tag: "TermLeft" }
  /** Final event: the node has stopped. */
  | { readonly _tag: "Stopped"; readonly reason: string }

interface Pending {
  readonly term: Term
  /**
   * The proposal id. If the entry has none, this is `undefined`, and the term and index identify the entry.
   */
  readonly proposalId: ProposalId | undefined
  readonly onEvent: (event: ProposalEvent) => void
}

/**
 * The proposals that still wait for an answer. The class is mutable. Each engine has one instance, which only
 * the engine's fiber updates.
 */
export class PendingProposals {
  /**
   * The pending proposals by log index. Several proposals share an index if this node lost the leadership,
   * regained it, and appended at that index again.
   */
  private readonly byIndex = new Map<LogIndex, Array<Pending>>()
  private pendingCount = 0

  get count(): number {
    return this.pendingCount
  }

  appended(index: LogIndex, pending: Pending): void {
    const others = this.byIndex.get(index)
    if (others === undefined) this.byIndex.set(index, [pending])
    else others.push(pending)
    this.pendingCount += 1
  }

  /** Answers the proposals at the entry's index. `proposalId` comes from the applied entry, if it has one. */
  applied(entry: Entry, proposalId: ProposalId | undefined, outcome: AppliedOutcome): void {
    const { index, term } = entry
    for (const pending of this.take(index)) {
      if (pending.term === term && pending.proposalId === proposalId) {
        pending.onEvent({ _tag: "Applied", position: { term, index }, outcome })
      } else {
        pending.onEvent({ _tag: "Superseded", index })
      }
    }
  }

  /** Stops tracking a proposal without calling its `onEvent`. The caller must notify the proposer instead. */
  forget({ index, term }: Position): void {
    for (const pending of this.take(index)) {
      if (pending.term !== term) this.appended(index, pending)
    }
  }

  /** Reports that this node is no longer the leader of `term` or of any earlier term. */
  termLeft(term: Term): void {
    for (const pending of [...this.byIndex.values()].flat()) {
      if (pending.term <= term) pending.onEvent({ _tag: "TermLeft" })
    }
  }

  /** Ends the proposals up to index `through`, because a snapshot has replaced that part of the log. */
  covered(through: LogIndex): void {
    for (const index of [...this.byIndex.keys()]) {
      if (index > through) continue
      for (const { onEvent } of this.take(index)) onEvent({ _tag: "Covered" })
    }
  }

  stopped(reason: string): void {
    for (const index of [...this.byIndex.keys()]) {
      for (const { onEvent } of this.take(index)) onEvent({ _tag: "Stopped", reason })
    }
  }

  private take(index: LogIndex): ReadonlyArray<Pending> {
    const all = this.byIndex.get(index) ?? []
    this.byIndex.delete(index)
    this.pendingCount -= all.length
    return all
  }
}
