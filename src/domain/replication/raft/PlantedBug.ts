/**
 * Deliberate Raft bugs, used to check that the tests detect them.
 *
 * Each bug disables one rule at the place where the core enforces that rule. Only tests enable a bug.
 * `Simulation.test.ts` asserts that the checkers detect every bug.
 */

/** The rule that is broken. */
export type PlantedBug =
  /** A voter grants a second vote in the same term (thesis §3.4). */
  | "votesTwice"
  /** A voter does not look at the candidate's log (thesis §3.6.1). */
  | "votesForAnyLog"
  /** A leader commits an entry of an earlier term just because a majority holds it (thesis §3.6.2). */
  | "commitsEarlierTerms"
  /** A follower accepts an append if it has any entry at the previous index (thesis §3.5). */
  | "appendsWithoutMatch"
  /** A follower truncates its log after every append, even a delayed one (thesis §3.5). */
  | "cutsBehindAppend"
  /**
   * A follower installs a snapshot that its log already covers, and loses the entries after the snapshot
   * (thesis §5.1).
   */
  | "snapshotLosesTail"
  /**
   * A leader counts its own copy of an entry towards a quorum before that copy is on disk (thesis §10.2.1).
   */
  | "countsItselfUnpersisted"
  /** In a joint configuration, a majority of the new voters alone counts as a quorum (thesis §4.3). */
  | "ignoresOutgoingVoters"
  /** A leader answers a read before a quorum has confirmed its leadership (thesis §6.4). */
  | "readsWithoutQuorum"
  /** The acknowledgements and votes of learners count towards a quorum (thesis §4.2.1). */
  | "countsLearners"
  /**
   * A candidate that is refused a vote adopts the voter's commit index, even if the candidate has a different
   * entry at that index (SPEC §13).
   */
  | "learnsCommittedOfAnyTerm"
  /** A vote refusal omits the voter's last committed position (SPEC §13). */
  | "refusesWithoutCommitted"
