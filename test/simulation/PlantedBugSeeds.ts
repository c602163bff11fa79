/**
 * Up to three seeds that catch each planted bug, the shortest simulation first; written by
 * `npm run -s simulate -- --planted`, which searches those that are missing.
 */
import type { Caught } from "./Catching.ts"

export const seeds: Readonly<Record<string, ReadonlyArray<Caught>>> = {
  votesTwice: [{ seed: 5, nodes: 3, invariant: "I1" }],
  votesForAnyLog: [{ seed: 5, nodes: 3, invariant: "I3" }],
  appendsWithoutMatch: [
    { seed: 175, nodes: 3, invariant: "I2" },
    { seed: 40, nodes: 3, invariant: "I2" },
    { seed: 131, nodes: 3, invariant: "I5" }
  ],
  cutsBehindAppend: [
    { seed: 5, nodes: 3, invariant: "I3" },
    { seed: 23, nodes: 3, invariant: "I3" },
    { seed: 38, nodes: 3, invariant: "I3" }
  ],
  readsWithoutQuorum: [{ seed: 106, nodes: 3, invariant: "I10" }],
  countsLearners: [
    { seed: 70, nodes: 3, invariant: "I4" },
    { seed: 46, nodes: 3, invariant: "I4" },
    { seed: 54, nodes: 3, invariant: "I4" }
  ],
  commitsEarlierTerms: [{ seed: 21, nodes: 3, invariant: "I3" }],
  ignoresOutgoingVoters: [{ seed: 14, nodes: 3, invariant: "I4" }],
  refusesWithoutCommitted: [{ seed: 6, nodes: 3, invariant: "liveness" }],
  learnsCommittedOfAnyTerm: [{ seed: 84, nodes: 3, invariant: "I5" }],
  guardOff: [
    { seed: 10, nodes: 3, invariant: "I7" },
    { seed: 12, nodes: 3, invariant: "I7" },
    { seed: 38, nodes: 3, invariant: "I7" }
  ],
  sealsMarkerItself: [
    { seed: 38, nodes: 3, invariant: "I8" },
    { seed: 36, nodes: 3, invariant: "I8" },
    { seed: 35, nodes: 3, invariant: "I8" }
  ],
  flagUnsetAtStart: [
    { seed: 38, nodes: 3, invariant: "I12" },
    { seed: 17, nodes: 3, invariant: "I12" }
  ],
  flagSetByLeaderOnly: [{ seed: 6, nodes: 3, invariant: "I12" }],
  snapshotLeavesFlag: [{ seed: 316, nodes: 3, invariant: "I12" }],
  flagSetBeforeApply: [
    { seed: 23, nodes: 3, invariant: "I8" },
    { seed: 29, nodes: 3, invariant: "I8" },
    { seed: 12, nodes: 3, invariant: "I8" }
  ],
  staleMarkerSetsFlag: [
    { seed: 10, nodes: 3, invariant: "I8" },
    { seed: 23, nodes: 3, invariant: "I8" },
    { seed: 5, nodes: 3, invariant: "I8" }
  ],
  secondMarkerLetIn: [
    { seed: 38, nodes: 3, invariant: "I7" },
    { seed: 36, nodes: 3, invariant: "I7" },
    { seed: 35, nodes: 3, invariant: "I7" }
  ],
  intakeBeforeNoop: [{ seed: 2, nodes: 3, invariant: "I12" }],
  proposalNotBoundToTerm: [{ seed: 3, nodes: 3, invariant: "I12" }],
  drainNotAwaited: [{ seed: 1, nodes: 3, invariant: "I12" }],
  barrierLetsUsersIn: [{ seed: 2, nodes: 3, invariant: "I12" }],
  barrierOpensOnTimeOut: [
    { seed: 18, nodes: 3, invariant: "I12" },
    { seed: 10, nodes: 3, invariant: "I12" }
  ],
  barrierGatesMarker: [
    { seed: 19, nodes: 3, invariant: "I11" },
    { seed: 35, nodes: 3, invariant: "I11" },
    { seed: 36, nodes: 3, invariant: "I11" }
  ],
  releaseNotBoundToTerm: [
    { seed: 9, nodes: 3, invariant: "I11" },
    { seed: 11, nodes: 3, invariant: "I11" },
    { seed: 29, nodes: 3, invariant: "I11" }
  ],
  truncatedMarkerCounts: [{ seed: 1, nodes: 3, invariant: "liveness" }],
  compactedMarkerForgotten: [
    { seed: 17, nodes: 3, invariant: "I12" },
    { seed: 38, nodes: 3, invariant: "I12" }
  ],
  gateLeavesLearnersOut: [
    { seed: 35, nodes: 3, invariant: "gate" },
    { seed: 34, nodes: 3, invariant: "gate" },
    { seed: 26, nodes: 3, invariant: "gate" }
  ],
  gateTakesAnyProof: [
    { seed: 107, nodes: 3, invariant: "gate" },
    { seed: 143, nodes: 3, invariant: "gate" },
    { seed: 4, nodes: 3, invariant: "gate" }
  ],
  readsMarkerAsSealed: [
    { seed: 38, nodes: 3, invariant: "halt" },
    { seed: 36, nodes: 3, invariant: "halt" },
    { seed: 35, nodes: 3, invariant: "halt" }
  ],
  zeroMeansAll: [
    { seed: 29, nodes: 3, invariant: "halt" },
    { seed: 5, nodes: 3, invariant: "halt" },
    { seed: 12, nodes: 3, invariant: "halt" }
  ],
  unwrapsWholeEntry: [
    { seed: 38, nodes: 3, invariant: "halt" },
    { seed: 35, nodes: 3, invariant: "halt" }
  ],
  cutoverReadPerBatch: [{ seed: 41, nodes: 3, invariant: "halt" }],
  skipsFailedEntry: [{ seed: 25, nodes: 3, invariant: "I6" }],
  staleMarkerCutsOver: [
    { seed: 10, nodes: 3, invariant: "I8" },
    { seed: 23, nodes: 3, invariant: "I8" },
    { seed: 5, nodes: 3, invariant: "I8" }
  ],
  snapshotWithoutCutover: [
    { seed: 20, nodes: 3, invariant: "I6" },
    { seed: 7, nodes: 3, invariant: "I6" }
  ],
  rewriteEndsAtOnce: [
    { seed: 8, nodes: 3, invariant: "I13" },
    { seed: 30, nodes: 3, invariant: "I13" },
    { seed: 6, nodes: 3, invariant: "I13" }
  ],
  kekPlacedTooEarly: [{ seed: 5, nodes: 3, invariant: "liveness" }],
  sealsBeforeCommitted: [
    { seed: 11, nodes: 3, invariant: "I9" },
    { seed: 21, nodes: 3, invariant: "I9" },
    { seed: 13, nodes: 3, invariant: "I9" }
  ],
  noncesOfCounters: [
    { seed: 23, nodes: 3, invariant: "I9" },
    { seed: 11, nodes: 3, invariant: "I9" },
    { seed: 38, nodes: 3, invariant: "I9" }
  ],
  nonceWithoutContent: [
    { seed: 23, nodes: 3, invariant: "I9" },
    { seed: 11, nodes: 3, invariant: "I9" },
    { seed: 38, nodes: 3, invariant: "I9" }
  ],
  nonceWithoutPlace: [
    { seed: 12, nodes: 3, invariant: "I9" },
    { seed: 38, nodes: 3, invariant: "I9" },
    { seed: 36, nodes: 3, invariant: "I9" }
  ],
  epochNotDurable: [
    { seed: 23, nodes: 3, invariant: "epochs" },
    { seed: 21, nodes: 3, invariant: "epochs" },
    { seed: 38, nodes: 3, invariant: "epochs" }
  ],
  equalEpochAccepted: [
    { seed: 23, nodes: 3, invariant: "epochs" },
    { seed: 11, nodes: 3, invariant: "epochs" },
    { seed: 38, nodes: 3, invariant: "epochs" }
  ],
  reusedProposalId: [{ seed: 4, nodes: 3, invariant: "linearizable" }],
  wakesNobody: [
    { seed: 7, nodes: 3, invariant: "watch" },
    { seed: 31, nodes: 3, invariant: "watch" }
  ],
  beginsBehindRevision: [
    { seed: 6, nodes: 3, invariant: "watch" },
    { seed: 31, nodes: 3, invariant: "watch" },
    { seed: 14, nodes: 3, invariant: "watch" }
  ],
  snapshotWithoutHistory: [
    { seed: 35, nodes: 3, invariant: "I6" },
    { seed: 39, nodes: 3, invariant: "I6" }
  ],
  newLeaderEndsLeases: [{ seed: 25, nodes: 3, invariant: "lock" }],
  leasesNeverEnd: [
    { seed: 35, nodes: 3, invariant: "lease" },
    { seed: 22, nodes: 3, invariant: "lease" }
  ],
  keepAliveForgotten: [{ seed: 129, nodes: 3, invariant: "lock" }],
  readsLineStale: [{ seed: 14, nodes: 3, invariant: "lock" }],
  nameFollowsRow: [
    { seed: 19, nodes: 3, invariant: "names" },
    { seed: 6, nodes: 3, invariant: "names" }
  ],
  stagesInPlaintext: [
    { seed: 19, nodes: 3, invariant: "names" },
    { seed: 6, nodes: 3, invariant: "names" }
  ],
  nodesInPlaintext: [
    { seed: 19, nodes: 3, invariant: "names" },
    { seed: 6, nodes: 3, invariant: "names" }
  ],
  progressInPlaintext: [
    { seed: 19, nodes: 3, invariant: "names" },
    { seed: 6, nodes: 3, invariant: "names" }
  ],
  sweepEndsAtOnce: [{ seed: 7, nodes: 3, invariant: "names" }],
  hearsAnyKey: [
    { seed: 23, nodes: 3, invariant: "I5" },
    { seed: 10, nodes: 3, invariant: "I3" },
    { seed: 37, nodes: 3, invariant: "I5" }
  ],
  hearsAnyCluster: [
    { seed: 29, nodes: 3, invariant: "I3" },
    { seed: 23, nodes: 3, invariant: "I5" },
    { seed: 10, nodes: 3, invariant: "I3" }
  ],
  acceptsOldCopy: [{ seed: 4, nodes: 3, invariant: "I4" }],
  hearsAnyNewcomer: [
    { seed: 19, nodes: 3, invariant: "I3" },
    { seed: 6, nodes: 3, invariant: "I5" }
  ],
  followsRemovedNewcomer: [
    { seed: 30, nodes: 3, invariant: "I3" },
    { seed: 22, nodes: 3, invariant: "I3" },
    { seed: 31, nodes: 3, invariant: "I3" }
  ],
  forgetsVote: [{ seed: 21, nodes: 3, invariant: "I1" }],
  answersBeforeSync: [
    { seed: 5, nodes: 3, invariant: "I4" },
    { seed: 29, nodes: 3, invariant: "I4" },
    { seed: 12, nodes: 3, invariant: "I4" }
  ],
  swallowsWriteErrors: [
    { seed: 67, nodes: 3, invariant: "I4" },
    { seed: 19, nodes: 3, invariant: "I4" },
    { seed: 64, nodes: 3, invariant: "I4" }
  ],
  swallowsStateErrors: [
    { seed: 5, nodes: 3, invariant: "I6" },
    { seed: 23, nodes: 3, invariant: "I6" },
    { seed: 29, nodes: 3, invariant: "I6" }
  ],
  compactsTooFar: [
    { seed: 1, nodes: 3, invariant: "halt" },
    { seed: 3, nodes: 3, invariant: "halt" },
    { seed: 38, nodes: 3, invariant: "halt" }
  ],
  sendsBeforePersisting: [
    { seed: 5, nodes: 3, invariant: "I4" },
    { seed: 29, nodes: 3, invariant: "I4" },
    { seed: 10, nodes: 3, invariant: "I4" }
  ],
  appliesOutOfOrder: [
    { seed: 23, nodes: 3, invariant: "I6" },
    { seed: 3, nodes: 3, invariant: "I6" },
    { seed: 38, nodes: 3, invariant: "I6" }
  ],
  leavesOutEntry: [
    { seed: 5, nodes: 3, invariant: "I6" },
    { seed: 23, nodes: 3, invariant: "I6" },
    { seed: 12, nodes: 3, invariant: "I6" }
  ],
  readsBeforeApplied: [{ seed: 2, nodes: 3, invariant: "I10" }],
  servesStaleReads: [
    { seed: 5, nodes: 3, invariant: "I10" },
    { seed: 23, nodes: 3, invariant: "I10" },
    { seed: 12, nodes: 3, invariant: "I10" }
  ],
  ignoresChecksums: [
    { seed: 49, nodes: 3, invariant: "halt" },
    { seed: 31, nodes: 3, invariant: "halt" },
    { seed: 35, nodes: 3, invariant: "halt" }
  ],
  appliesRetriedTwice: [
    { seed: 1, nodes: 3, invariant: "once" },
    { seed: 21, nodes: 3, invariant: "once" },
    { seed: 32, nodes: 3, invariant: "linearizable" }
  ],
  ignoresCompares: [
    { seed: 5, nodes: 3, invariant: "linearizable" },
    { seed: 19, nodes: 3, invariant: "linearizable" },
    { seed: 36, nodes: 3, invariant: "linearizable" }
  ],
  deletesAnotherKey: [{ seed: 4, nodes: 3, invariant: "linearizable" }],
  snapshotWithoutSessions: [
    { seed: 21, nodes: 3, invariant: "I6" },
    { seed: 3, nodes: 3, invariant: "I6" },
    { seed: 24, nodes: 3, invariant: "I6" }
  ]
}
