/**
 * Up to three seeds that catch each planted bug, the shortest simulation first; written by
 * `npm run -s simulate -- --planted`, which searches those that are missing.
 */
import type { Caught } from "./Catching.ts"

export const seeds: Readonly<Record<string, ReadonlyArray<Caught>>> = {
  votesTwice: [
    { seed: 10, nodes: 3, invariant: "I1" },
    { seed: 16, nodes: 3, invariant: "I1" },
    { seed: 84, nodes: 3, invariant: "I1" }
  ],
  votesForAnyLog: [
    { seed: 2, nodes: 3, invariant: "I3" },
    { seed: 1, nodes: 3, invariant: "I3" },
    { seed: 10, nodes: 3, invariant: "I3" }
  ],
  appendsWithoutMatch: [
    { seed: 65, nodes: 3, invariant: "I2" },
    { seed: 152, nodes: 3, invariant: "I2" },
    { seed: 92, nodes: 3, invariant: "I2" }
  ],
  cutsBehindAppend: [
    { seed: 23, nodes: 3, invariant: "I3" },
    { seed: 5, nodes: 3, invariant: "I3" },
    { seed: 38, nodes: 3, invariant: "I3" }
  ],
  readsWithoutQuorum: [
    { seed: 69, nodes: 3, invariant: "I10" },
    { seed: 17, nodes: 3, invariant: "I10" },
    { seed: 106, nodes: 3, invariant: "I10" }
  ],
  countsLearners: [
    { seed: 70, nodes: 3, invariant: "I4" },
    { seed: 54, nodes: 3, invariant: "I4" },
    { seed: 46, nodes: 3, invariant: "I4" }
  ],
  commitsEarlierTerms: [
    { seed: 25, nodes: 3, invariant: "I3" },
    { seed: 17, nodes: 3, invariant: "I3" },
    { seed: 3, nodes: 3, invariant: "I3" }
  ],
  ignoresOutgoingVoters: [
    { seed: 2, nodes: 3, invariant: "I4" },
    { seed: 20, nodes: 3, invariant: "I4" },
    { seed: 23, nodes: 3, invariant: "I4" }
  ],
  refusesWithoutCommitted: [
    { seed: 2, nodes: 3, invariant: "liveness" },
    { seed: 7, nodes: 3, invariant: "liveness" },
    { seed: 5, nodes: 3, invariant: "liveness" }
  ],
  learnsCommittedOfAnyTerm: [
    { seed: 20, nodes: 3, invariant: "I5" },
    { seed: 65, nodes: 3, invariant: "I5" },
    { seed: 98, nodes: 3, invariant: "I5" }
  ],
  guardOff: [
    { seed: 12, nodes: 3, invariant: "I7" },
    { seed: 29, nodes: 3, invariant: "I7" },
    { seed: 38, nodes: 3, invariant: "I7" }
  ],
  sealsMarkerItself: [
    { seed: 38, nodes: 3, invariant: "I8" },
    { seed: 36, nodes: 3, invariant: "I8" },
    { seed: 35, nodes: 3, invariant: "I8" }
  ],
  flagUnsetAtStart: [
    { seed: 23, nodes: 3, invariant: "I12" },
    { seed: 38, nodes: 3, invariant: "I12" },
    { seed: 17, nodes: 3, invariant: "I12" }
  ],
  flagSetByLeaderOnly: [
    { seed: 2, nodes: 3, invariant: "I7" },
    { seed: 7, nodes: 3, invariant: "I12" },
    { seed: 17, nodes: 3, invariant: "I12" }
  ],
  snapshotLeavesFlag: [
    { seed: 141, nodes: 3, invariant: "I12" },
    { seed: 316, nodes: 3, invariant: "I12" },
    { seed: 307, nodes: 3, invariant: "I12" }
  ],
  flagSetBeforeApply: [
    { seed: 23, nodes: 3, invariant: "I8" },
    { seed: 12, nodes: 3, invariant: "I8" },
    { seed: 38, nodes: 3, invariant: "I8" }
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
  intakeBeforeNoop: [
    { seed: 11, nodes: 3, invariant: "I12" },
    { seed: 5, nodes: 3, invariant: "I12" },
    { seed: 20, nodes: 3, invariant: "I7" }
  ],
  proposalNotBoundToTerm: [
    { seed: 3, nodes: 3, invariant: "I12" },
    { seed: 11, nodes: 3, invariant: "I7" },
    { seed: 10, nodes: 3, invariant: "I12" }
  ],
  drainNotAwaited: [
    { seed: 16, nodes: 3, invariant: "I12" },
    { seed: 1, nodes: 3, invariant: "I7" },
    { seed: 32, nodes: 3, invariant: "I12" }
  ],
  barrierLetsUsersIn: [
    { seed: 7, nodes: 3, invariant: "I12" },
    { seed: 11, nodes: 3, invariant: "I12" },
    { seed: 38, nodes: 3, invariant: "I12" }
  ],
  barrierOpensOnTimeOut: [
    { seed: 23, nodes: 3, invariant: "I12" },
    { seed: 12, nodes: 3, invariant: "I12" },
    { seed: 29, nodes: 3, invariant: "I12" }
  ],
  barrierGatesMarker: [
    { seed: 19, nodes: 3, invariant: "I11" },
    { seed: 36, nodes: 3, invariant: "I11" },
    { seed: 35, nodes: 3, invariant: "I11" }
  ],
  releaseNotBoundToTerm: [
    { seed: 3, nodes: 3, invariant: "I11" },
    { seed: 10, nodes: 3, invariant: "I11" },
    { seed: 38, nodes: 3, invariant: "I11" }
  ],
  truncatedMarkerCounts: [
    { seed: 11, nodes: 3, invariant: "liveness" },
    { seed: 10, nodes: 3, invariant: "liveness" },
    { seed: 29, nodes: 3, invariant: "liveness" }
  ],
  compactedMarkerForgotten: [
    { seed: 23, nodes: 3, invariant: "I12" },
    { seed: 17, nodes: 3, invariant: "I12" },
    { seed: 38, nodes: 3, invariant: "I12" }
  ],
  gateLeavesLearnersOut: [
    { seed: 36, nodes: 3, invariant: "gate" },
    { seed: 8, nodes: 3, invariant: "gate" },
    { seed: 16, nodes: 3, invariant: "gate" }
  ],
  gateTakesAnyProof: [
    { seed: 6, nodes: 3, invariant: "gate" },
    { seed: 60, nodes: 3, invariant: "gate" },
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
    { seed: 23, nodes: 3, invariant: "halt" },
    { seed: 38, nodes: 3, invariant: "halt" },
    { seed: 35, nodes: 3, invariant: "halt" }
  ],
  cutoverReadPerBatch: [
    { seed: 79, nodes: 3, invariant: "halt" },
    { seed: 111, nodes: 3, invariant: "halt" },
    { seed: 40, nodes: 3, invariant: "halt" }
  ],
  skipsFailedEntry: [
    { seed: 19, nodes: 3, invariant: "I6" },
    { seed: 31, nodes: 3, invariant: "I6" },
    { seed: 34, nodes: 3, invariant: "I6" }
  ],
  staleMarkerCutsOver: [
    { seed: 10, nodes: 3, invariant: "I8" },
    { seed: 23, nodes: 3, invariant: "I8" },
    { seed: 5, nodes: 3, invariant: "I8" }
  ],
  snapshotWithoutCutover: [
    { seed: 19, nodes: 3, invariant: "I6" },
    { seed: 20, nodes: 3, invariant: "I6" },
    { seed: 7, nodes: 3, invariant: "I6" }
  ],
  rewriteEndsAtOnce: [
    { seed: 8, nodes: 3, invariant: "I13" },
    { seed: 6, nodes: 3, invariant: "I13" },
    { seed: 31, nodes: 3, invariant: "I13" }
  ],
  kekPlacedTooEarly: [
    { seed: 4, nodes: 3, invariant: "liveness" },
    { seed: 79, nodes: 3, invariant: "liveness" },
    { seed: 8, nodes: 3, invariant: "liveness" }
  ],
  sealsBeforeCommitted: [
    { seed: 11, nodes: 3, invariant: "I9" },
    { seed: 13, nodes: 3, invariant: "I9" },
    { seed: 21, nodes: 3, invariant: "I9" }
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
    { seed: 13, nodes: 3, invariant: "epochs" },
    { seed: 38, nodes: 3, invariant: "epochs" }
  ],
  equalEpochAccepted: [
    { seed: 23, nodes: 3, invariant: "epochs" },
    { seed: 11, nodes: 3, invariant: "epochs" },
    { seed: 38, nodes: 3, invariant: "epochs" }
  ],
  reusedProposalId: [
    { seed: 23, nodes: 3, invariant: "I10" },
    { seed: 1, nodes: 3, invariant: "I10" },
    { seed: 11, nodes: 3, invariant: "linearizable" }
  ],
  wakesNobody: [
    { seed: 37, nodes: 3, invariant: "watch" },
    { seed: 31, nodes: 3, invariant: "watch" },
    { seed: 7, nodes: 3, invariant: "watch" }
  ],
  beginsBehindRevision: [
    { seed: 6, nodes: 3, invariant: "watch" },
    { seed: 31, nodes: 3, invariant: "watch" },
    { seed: 14, nodes: 3, invariant: "watch" }
  ],
  snapshotWithoutHistory: [
    { seed: 3, nodes: 3, invariant: "I6" },
    { seed: 35, nodes: 3, invariant: "I6" },
    { seed: 39, nodes: 3, invariant: "I6" }
  ],
  newLeaderEndsLeases: [
    { seed: 6, nodes: 3, invariant: "lease" },
    { seed: 11, nodes: 3, invariant: "lease" },
    { seed: 31, nodes: 3, invariant: "lease" }
  ],
  leasesNeverEnd: [
    { seed: 37, nodes: 3, invariant: "lease" },
    { seed: 35, nodes: 3, invariant: "lease" },
    { seed: 22, nodes: 3, invariant: "lease" }
  ],
  keepAliveForgotten: [
    { seed: 54, nodes: 3, invariant: "lease" },
    { seed: 74, nodes: 3, invariant: "lock" },
    { seed: 190, nodes: 3, invariant: "lease" }
  ],
  readsLineStale: [
    { seed: 14, nodes: 3, invariant: "lock" },
    { seed: 2, nodes: 3, invariant: "lock" },
    { seed: 21, nodes: 3, invariant: "lock" }
  ],
  hearsAnyKey: [
    { seed: 10, nodes: 3, invariant: "I3" },
    { seed: 23, nodes: 3, invariant: "I4" },
    { seed: 37, nodes: 3, invariant: "I5" }
  ],
  hearsAnyCluster: [
    { seed: 10, nodes: 3, invariant: "I3" },
    { seed: 29, nodes: 3, invariant: "I5" },
    { seed: 23, nodes: 3, invariant: "I5" }
  ],
  acceptsOldCopy: [
    { seed: 20, nodes: 3, invariant: "I4" },
    { seed: 37, nodes: 3, invariant: "I4" },
    { seed: 34, nodes: 3, invariant: "I4" }
  ],
  hearsAnyNewcomer: [
    { seed: 19, nodes: 3, invariant: "I3" },
    { seed: 37, nodes: 3, invariant: "I5" },
    { seed: 6, nodes: 3, invariant: "I3" }
  ],
  followsRemovedNewcomer: [
    { seed: 31, nodes: 3, invariant: "I3" },
    { seed: 30, nodes: 3, invariant: "I3" },
    { seed: 22, nodes: 3, invariant: "I3" }
  ],
  forgetsVote: [
    { seed: 4, nodes: 3, invariant: "I1" },
    { seed: 68, nodes: 3, invariant: "I1" },
    { seed: 80, nodes: 3, invariant: "I1" }
  ],
  answersBeforeSync: [
    { seed: 29, nodes: 3, invariant: "I4" },
    { seed: 5, nodes: 3, invariant: "I4" },
    { seed: 12, nodes: 3, invariant: "I4" }
  ],
  swallowsWriteErrors: [
    { seed: 19, nodes: 3, invariant: "I4" },
    { seed: 17, nodes: 3, invariant: "I4" },
    { seed: 39, nodes: 3, invariant: "I4" }
  ],
  swallowsStateErrors: [
    { seed: 5, nodes: 3, invariant: "I6" },
    { seed: 23, nodes: 3, invariant: "I6" },
    { seed: 10, nodes: 3, invariant: "I6" }
  ],
  compactsTooFar: [
    { seed: 10, nodes: 3, invariant: "halt" },
    { seed: 3, nodes: 3, invariant: "halt" },
    { seed: 38, nodes: 3, invariant: "halt" }
  ],
  sendsBeforePersisting: [
    { seed: 29, nodes: 3, invariant: "I4" },
    { seed: 5, nodes: 3, invariant: "I4" },
    { seed: 10, nodes: 3, invariant: "I4" }
  ],
  appliesOutOfOrder: [
    { seed: 23, nodes: 3, invariant: "I6" },
    { seed: 3, nodes: 3, invariant: "I6" },
    { seed: 38, nodes: 3, invariant: "I6" }
  ],
  leavesOutEntry: [
    { seed: 23, nodes: 3, invariant: "I6" },
    { seed: 5, nodes: 3, invariant: "I6" },
    { seed: 12, nodes: 3, invariant: "I6" }
  ],
  readsBeforeApplied: [
    { seed: 2, nodes: 3, invariant: "I10" },
    { seed: 23, nodes: 3, invariant: "I10" },
    { seed: 32, nodes: 3, invariant: "I10" }
  ],
  servesStaleReads: [
    { seed: 23, nodes: 3, invariant: "I10" },
    { seed: 5, nodes: 3, invariant: "I10" },
    { seed: 12, nodes: 3, invariant: "I10" }
  ],
  ignoresChecksums: [
    { seed: 31, nodes: 3, invariant: "halt" },
    { seed: 35, nodes: 3, invariant: "halt" },
    { seed: 49, nodes: 3, invariant: "halt" }
  ],
  appliesRetriedTwice: [
    { seed: 1, nodes: 3, invariant: "once" },
    { seed: 13, nodes: 3, invariant: "once" },
    { seed: 40, nodes: 3, invariant: "once" }
  ],
  ignoresCompares: [
    { seed: 3, nodes: 3, invariant: "linearizable" },
    { seed: 36, nodes: 3, invariant: "linearizable" },
    { seed: 19, nodes: 3, invariant: "linearizable" }
  ],
  deletesAnotherKey: [
    { seed: 5, nodes: 3, invariant: "linearizable" },
    { seed: 9, nodes: 3, invariant: "linearizable" },
    { seed: 24, nodes: 3, invariant: "linearizable" }
  ],
  snapshotWithoutSessions: [
    { seed: 3, nodes: 3, invariant: "I6" },
    { seed: 19, nodes: 3, invariant: "I6" },
    { seed: 9, nodes: 3, invariant: "I6" }
  ]
}
