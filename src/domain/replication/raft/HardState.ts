/**
 * The state that a member must never lose (Raft thesis §3.8): its term and its vote in that term. The commit
 * index is stored too, so that a restarted member can apply entries before a leader contacts it.
 *
 * Proof: `test/domain/replication/raft/Raft.test.ts`.
 */
import type { LogIndex, MemberId, Term } from "../../Ids.ts"
import { noIndex, noTerm } from "./Position.ts"

/**
 * **Durability**: `term` and `vote` must be durable before any message of the same Ready is sent.
 * `commit` may be lost in a crash, because the leader sends it again.
 */
export interface HardState {
  readonly term: Term
  readonly vote: MemberId | undefined
  readonly commit: LogIndex
}

/** The hard state of a member that has never persisted any. */
export const initial: HardState = { term: noTerm, vote: undefined, commit: noIndex }

export const equals = (a: HardState, b: HardState): boolean =>
  a.term === b.term && a.vote === b.vote && a.commit === b.commit
