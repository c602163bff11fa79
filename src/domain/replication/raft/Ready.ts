/**
 * A Ready is a batch of work that the Raft core hands to the driver (the code that does its I/O). The driver
 * must handle it in this order: **persist → send → apply → advance**.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import type { Entry } from "./Entry.ts"
import type { HardState } from "./HardState.ts"
import type { Message } from "./Message.ts"
import type { Role } from "./Role.ts"
import type { Snapshot } from "./Snapshot.ts"

/** The current leader and this member's role. Neither is persisted. */
export interface SoftState {
  readonly leader: MemberId | undefined
  readonly role: Role["_tag"]
}

/** The answer to a request for a read index. The read can be served once this node has applied `index`. */
export interface ReadState {
  readonly index: LogIndex
  readonly requestId: bigint
}

/**
 * A batch of work for the driver, which handles it in these four steps:
 * 1. If there is a `snapshot`, it is durably installed first, and replaces the log. `entries` and `hardState`
 *    are then written in one commit. `entries` replace all stored entries from the index of `entries[0]` on.
 * 2. `messages` are sent in order, only after step 1 is durable (or merely written, if `mustSync` is false).
 *    The network may lose, duplicate or reorder them.
 * 3. `committedEntries` are applied, in this order. For a `membership` entry the driver calls
 *    `Raft.applyMembershipChange`.
 * 4. `advance` is called with this Ready. A driver that failed in steps 1–3 stops instead.
 *
 * The engine overlaps some of these steps where that is safe (see `layers/replication/engine/Round.ts`).
 */
export interface Ready {
  /** The leader and this member's role, or `undefined` if they have not changed since the last Ready. */
  readonly softState: SoftState | undefined
  /** The term, vote and commit index, or `undefined` if they have not changed since the last Ready. */
  readonly hardState: HardState | undefined
  readonly readStates: ReadonlyArray<ReadState>
  readonly entries: ReadonlyArray<Entry>
  readonly snapshot: Snapshot | undefined
  /** The entries to apply, in order, starting after the last applied entry. Some may also be in `entries`. */
  readonly committedEntries: ReadonlyArray<Entry>
  readonly messages: ReadonlyArray<Message>
  /**
   * Whether the driver must sync to disk when it writes `entries` and `hardState`. This is true if `entries`
   * is not empty, or if the term or vote has changed.
   */
  readonly mustSync: boolean
}
