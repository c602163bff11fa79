/**
 * What the Raft core knows about a snapshot: the last entry that it includes, and the members at that point.
 *
 * The content (SPEC §16) never passes through the core. The driver streams it along with the
 * `InstallSnapshot` message and hands that message to the core only when the content is complete.
 */
import type { LogIndex, Term } from "../../Ids.ts"
import type { Membership } from "./Membership.ts"

/** Replaces the log up to and including `index`. */
export interface Snapshot {
  readonly index: LogIndex
  /** The term of the entry at `index`. */
  readonly term: Term
  /** The configuration after `index` has been applied. */
  readonly membership: Membership
}
