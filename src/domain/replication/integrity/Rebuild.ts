/**
 * The rules by which a member replaces its state with a peer's, and keeps its log (SPEC §26).
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */

import type { LogIndex, MemberId, Term } from "../../Ids.ts"
import * as ReadableError from "../../ReadableError.ts"
import type { HardState } from "../raft/HardState.ts"
import type { LogReader } from "../raft/LogReader.ts"
import * as Membership from "../raft/Membership.ts"
import * as Position from "../raft/Position.ts"
import type { Snapshot } from "../raft/Snapshot.ts"
import type { PeersNote } from "./PeersNote.ts"

const advice = {
  noPeers:
    "this node knows no other member. If its cluster has other members, replace the node with `sealog member replace`. Otherwise run `sealog recover --skip-damaged`, or restore a backup",
  tooSoon:
    "this node has already rebuilt its state within a day. Check its disk, then start it once with --rebuild-state",
  noDonor:
    "no member has sent a sound state. Start the other members, then this node. If all copies are damaged, restore a backup or run `sealog recover`"
} as const

/** Why a member cannot rebuild its state now. */
export type Obstacle = keyof typeof advice

/** The state needs a rebuild, and has stayed as it was. `problem` says what is wrong with the state. */
export class StateNotRebuilt extends ReadableError.Tagged("StateNotRebuilt")<{
  readonly obstacle: Obstacle
  readonly problem: string
}> {
  override get message(): string {
    return `cannot rebuild the state: ${advice[this.obstacle]}. Nothing was deleted. The rebuild is needed because ${this.problem}`
  }
}

/** What a member knows without its state. */
export interface Own {
  readonly memberId: MemberId
  readonly hardState: HardState
  readonly log: Pick<LogReader, "firstIndex" | "lastIndex" | "term">
  readonly peers: PeersNote
}

/** The member has applied the log up to its note, although the stored commit index can be lower. */
const commitOf = ({ hardState, log, peers }: Own): LogIndex =>
  Position.larger(hardState.commit, Position.smaller(peers.index, log.lastIndex()))

/**
 * Says why the member cannot use a peer's state. That state may be below the member's commit index, because
 * one of two voters cannot advance while the other is down.
 */
export function refusalOf({ index, membership, term }: Snapshot, own: Own): string | undefined {
  if (index < own.log.firstIndex() - 1) return "its state is older than this node's log"
  // The node's key file must never be ahead of the state (`NodeKeyChange`).
  if (index < own.peers.rewrappedIndex) return "its state lacks the last change of the KEKs"
  if (!Membership.allMembers(membership).includes(own.memberId))
    return "its state does not list this node"
  const isContradicted = index <= commitOf(own) && own.log.term(index) !== term
  return isContradicted ? "its state contradicts a committed entry" : undefined
}

/** Keeps term and vote, unless the donor's term is higher. The commit index restores the membership. */
export const hardStateOf = (own: Own, donorTerm: Term): HardState => ({
  ...(donorTerm > own.hardState.term ? { term: donorTerm, vote: undefined } : own.hardState),
  commit: commitOf(own)
})
