/**
 * The failures of any RPC request that appends to the log. All contracts share these lists.
 *
 * The lists cover the coordinator's `ProposeFailure`, and the failures of forwarding a request to the leader.
 * A handler that can fail with an unlisted error does not compile.
 *
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`.
 */
import { CutoverInFlight } from "../../encryption/Errors.ts"
import * as EngineErrors from "../../replication/engine/Errors.ts"

/** The failures that mean that the node cannot propose the request right now, or has lost its leader. */
export const rejections = [
  EngineErrors.NotLeader,
  EngineErrors.LeaderNotReady,
  EngineErrors.TooManyProposals,
  EngineErrors.SpaceLow,
  EngineErrors.NodeStopped,
  EngineErrors.LeaderLost,
  CutoverInFlight
] as const

export const proposeFailures = [
  ...rejections,
  EngineErrors.ProposalSuperseded,
  EngineErrors.ProposalTimedOut
] as const
