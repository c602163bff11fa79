/** The node settings of a simulated cluster, and helpers that classify the failures of calls. */
import * as Cause from "effect/Cause"
import { CapabilityCheckFailed } from "../../src/domain/encryption/capability/Errors.ts"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"

export const settings = {
  tickMillis: 10,
  // A short log, so that a node that was down needs a snapshot.
  compactionEntries: 40,
  compactionTailEntries: 10,
  proposalTimeoutMillis: 1_000,
  readTimeoutMillis: 500,
  drainTimeoutMillis: 150,
  cutoverTimeoutMillis: 1_000,
  registrationTimeoutMillis: 500,
  capabilityTimeoutMillis: 100
}

/** A run with operators keeps the shipped time limits, because the procedures' waits are made for them. */
export const operatedSettings = {
  compactionEntries: 40,
  compactionTailEntries: 10,
  learnerLagMax: 2,
  // One entry for each commit, so that the disks show every state of the cluster.
  applyBytesMax: 1
}

/** In one run out of four, the members scan and compare their states all the time. */
export const checksOf = (seed: number): Partial<NodeSettings> =>
  seed % 4 === 3 ? { scanDelayMillis: 100, checkIntervalMillis: 300 } : {}

export const tagOf = (cause: Cause.Cause<unknown>): string => {
  const error = Cause.squash(cause)
  return typeof error === "object" && error !== null && "_tag" in error ? String(error._tag) : "?"
}

/** Returns the reasons for which the capability gate rejected nodes. */
export const gateReasonsOf = (cause: Cause.Cause<unknown>): ReadonlyArray<string> => {
  const error = Cause.squash(cause)
  return error instanceof CapabilityCheckFailed ? error.nodes.map(({ reason }) => reason._tag) : []
}

/** Returns true if this attempt of a write was not applied and never will be. */
export const isDefinite = (cause: Cause.Cause<unknown>): boolean =>
  !FailureMeaning.isOutcomeUnknown({ _tag: tagOf(cause) })
