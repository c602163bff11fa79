/**
 * The settings that follow from an election time-out, for `serve --election-timeout`.
 *
 * Members may differ, because Raft's safety depends on no time-out.
 * Proof: `test/layers/node/ElectionTimeout.test.ts`, `test/e2e/ElectionTimeout.test.ts`.
 */
import * as Failover from "../../domain/replication/engine/Failover.ts"
import type { NodeSettings } from "../../services/node/NodeConfig.ts"
import { defaults } from "./NodeConfigLive.ts"

export const millisMin: number = defaults.electionTicks * defaults.tickMillis
/** A failover must fit into the 30 s for which a client retries. */
export const millisMax = 10_000

/** Commands wait 4 s for a survey, and a survey must give up on a silent member before that. */
const surveyMillisMax = 3_000

/** With `millisMin`, every setting has its default. */
export function settingsOf(timeoutMillis: number): Partial<NodeSettings> {
  const electionTicks = Math.ceil(timeoutMillis / defaults.tickMillis)
  const failoverMillis = Failover.millisOf({ ...defaults, electionTicks })
  const extraMillis = timeoutMillis - millisMin
  return {
    electionTicks,
    // These waits include the time to connect.
    peerConnectTimeoutMillis: defaults.peerConnectTimeoutMillis + extraMillis,
    capabilityTimeoutMillis: defaults.capabilityTimeoutMillis + extraMillis,
    surveyTimeoutMillis: Math.min(defaults.surveyTimeoutMillis + extraMillis, surveyMillisMax),
    // A request waits for the next leader, and the node stays ready for as long.
    proposalTimeoutMillis: Math.max(defaults.proposalTimeoutMillis, failoverMillis),
    readTimeoutMillis: Math.max(defaults.readTimeoutMillis, failoverMillis)
  }
}
