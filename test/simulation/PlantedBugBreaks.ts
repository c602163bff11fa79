/**
 * The invariants that each planted bug breaks. A bug counts as caught only if one of them is violated. A run
 * that first violates another invariant, or in which the simulation itself fails, does not count.
 *
 * Proof: `PlantedBugs.test.ts`.
 */

/**
 * The invariants of SPEC §19 and the simulator's other checks, excluding failures of the simulator itself.
 */
export type Invariant =
  | `I${1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9 | 10 | 11 | 12 | 13}`
  | "epochs"
  | "gate"
  | "halt"
  | "lease"
  | "linearizable"
  | "liveness"
  | "lock"
  | "names"
  | "once"
  | "order"
  | "task"
  | "watch"

type Broken = ReadonlyArray<Invariant>

/** A committed entry is lost, or another entry is committed at its index. */
const lost: Broken = ["I3", "I4", "I5"]
/** A plaintext value above the marker. */
const plain: Broken = ["I7", "I12"]

export const breaks: Readonly<Record<string, Broken>> = {
  votesTwice: ["I1"],
  votesForAnyLog: lost,
  appendsWithoutMatch: ["I2", ...lost],
  cutsBehindAppend: lost,
  readsWithoutQuorum: ["I10"],
  countsLearners: lost,
  commitsEarlierTerms: lost,
  ignoresOutgoingVoters: lost,
  refusesWithoutCommitted: ["liveness"],
  learnsCommittedOfAnyTerm: lost,
  hearsAnyKey: lost,
  hearsAnyNewcomer: ["I1", "I2", "I6", ...lost],
  hearsAnyCluster: ["I1", "I2", "I6", ...lost],
  acceptsOldCopy: ["I1", "I2", "I6", ...lost],
  followsRemovedNewcomer: ["I1", "I2", "I6", ...lost],
  guardOff: plain,
  sealsMarkerItself: ["I8"],
  flagUnsetAtStart: plain,
  flagSetByLeaderOnly: plain,
  snapshotLeavesFlag: plain,
  flagSetBeforeApply: ["I8"],
  staleMarkerSetsFlag: ["I8"],
  secondMarkerLetIn: ["I7"],
  intakeBeforeNoop: plain,
  proposalNotBoundToTerm: plain,
  drainNotAwaited: plain,
  barrierLetsUsersIn: plain,
  barrierOpensOnTimeOut: plain,
  barrierGatesMarker: ["I11"],
  releaseNotBoundToTerm: ["I11"],
  truncatedMarkerCounts: ["liveness"],
  compactedMarkerForgotten: plain,
  gateLeavesLearnersOut: ["gate"],
  gateTakesAnyProof: ["gate"],
  readsMarkerAsSealed: ["halt"],
  zeroMeansAll: ["halt"],
  unwrapsWholeEntry: ["halt"],
  cutoverReadPerBatch: ["halt"],
  skipsFailedEntry: ["I6"],
  staleMarkerCutsOver: ["I8"],
  snapshotWithoutCutover: ["I6"],
  sealsBeforeCommitted: ["I9"],
  noncesOfCounters: ["I9"],
  nonceWithoutContent: ["I9"],
  nonceWithoutPlace: ["I9"],
  epochNotDurable: ["epochs"],
  equalEpochAccepted: ["epochs"],
  reusedProposalId: ["I10", "linearizable", "once"],
  forgetsVote: ["I1"],
  answersBeforeSync: lost,
  swallowsWriteErrors: lost,
  swallowsStateErrors: ["I6"],
  /** A node cannot open a log that starts after its applied state. */
  compactsTooFar: ["halt"],
  sendsBeforePersisting: lost,
  appliesOutOfOrder: ["I6"],
  reversesSyncGroup: ["order"],
  leavesOutEntry: ["I6"],
  readsBeforeApplied: ["I10"],
  taskDies: ["task"],
  servesStaleReads: ["I10"],
  /** A damaged entry differs from every entry that was written, and cannot be applied. */
  ignoresChecksums: ["I6", "halt"],
  appliesRetriedTwice: ["linearizable", "once"],
  movesOpenWrite: ["once"],
  ignoresCompares: ["linearizable"],
  deletesAnotherKey: ["linearizable"],
  snapshotWithoutSessions: ["I6"],
  wakesNobody: ["watch"],
  sleepsThroughGap: ["watch"],
  beginsBehindRevision: ["watch"],
  snapshotWithoutHistory: ["I6", "watch"],
  newLeaderEndsLeases: ["lease", "lock"],
  leasesNeverEnd: ["lease"],
  keepAliveForgotten: ["lease", "lock"],
  waiterAssumesItsKey: ["lock"],
  missingKeyIgnored: ["lock"],
  kekPlacedTooEarly: ["halt", "liveness"],
  nameFollowsRow: ["names"],
  stagesInPlaintext: ["names"],
  nodesInPlaintext: ["names"],
  progressInPlaintext: ["names"],
  sweepEndsAtOnce: ["names"]
}
