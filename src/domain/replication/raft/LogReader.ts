/**
 * The synchronous reads that the core needs from the log store.
 *
 * The core never writes: it hands writes to the driver in a Ready. If a record is corrupt, the store throws a
 * typed error, which passes through the core unchanged. The store never reports corruption as "no entry",
 * because the core would mistake that for the end of the log.
 */
import type { LogIndex, Term } from "../../Ids.ts"
import type { Entry } from "./Entry.ts"
import type { HardState } from "./HardState.ts"
import type { Membership } from "./Membership.ts"
import type { Snapshot } from "./Snapshot.ts"

/** What a member remembers across a restart. */
export interface InitialState {
  readonly hardState: HardState
  /**
   * The configuration as of the applied index at startup. On a new node, the configuration is empty. The node
   * then learns the members from a snapshot or from the `membership` entries in the log.
   */
  readonly membership: Membership
}

/**
 * **Invariants**
 * 1. An empty log has `lastIndex() === firstIndex() − 1`.
 * 2. When the driver calls `advance`, this reader already returns the entries of that Ready.
 * 3. Entries between `firstIndex()` and `lastIndex()` are contiguous.
 */
export interface LogReader {
  readonly initialState: () => InitialState

  /**
   * The index of the first entry that can be read. It is 1 until compaction or a snapshot removes entries.
   */
  readonly firstIndex: () => LogIndex

  readonly lastIndex: () => LogIndex

  /**
   * Returns the term of the entry at `index`, or `undefined` if `index` is outside
   * `[firstIndex() − 1, lastIndex()]`. The entry at `firstIndex() − 1` has been removed, but the log keeps
   * that entry's term. The core needs that term to check an append that starts at `firstIndex()`. The term at
   * index 0 is 0.
   */
  readonly term: (index: LogIndex) => Term | undefined

  /**
   * Returns as many entries of `[from, until)` as fit in `bytesMax`, measured by `Entry.bytesOf`. The first
   * entry is returned even if it does not fit. The range must lie within the log.
   */
  readonly entries: (from: LogIndex, until: LogIndex, bytesMax: number) => ReadonlyArray<Entry>

  /** Returns the newest snapshot that can be sent to a peer, or `undefined` if none is available now. */
  readonly snapshot: () => Snapshot | undefined
}
