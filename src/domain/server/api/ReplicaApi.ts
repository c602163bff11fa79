/**
 * The RPC contract for programs that embed a member. The embedded member uses this contract to forward the
 * program's requests to the leader. The requests are opaque bytes for the program's own state machine (SPEC
 * §9).
 *
 * Only members may send these requests. Every node applies them, so a request that the state machine cannot
 * read would halt every node.
 *
 * Proof: `test/security/WaysIn.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { SessionId } from "../../replication/log/Request.ts"
import { RequestTooLarge, ValueCorrupted } from "../../store/kv/Errors.ts"
import {
  SequenceForgotten,
  SequenceOutOfRange,
  SessionUnknown,
  TooManySessions
} from "../../store/session/Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

export class ReplicaApi extends RpcGroup.make(
  Rpc.make("ReplicaPropose", {
    payload: { request: Schema.Uint8Array },
    success: Schema.Uint8Array,
    error: Schema.Union([...proposeFailures, RequestTooLarge])
  }),
  Rpc.make("ReplicaProposeOnce", {
    payload: { request: Schema.Uint8Array, sessionId: SessionId, sequence: Schema.Int },
    success: Schema.Uint8Array,
    error: Schema.Union([
      ...proposeFailures,
      RequestTooLarge,
      SessionUnknown,
      SequenceForgotten,
      SequenceOutOfRange
    ])
  }),
  /** Answers a query for a member whose own copy is damaged. */
  Rpc.make("ReplicaRead", {
    payload: { query: Schema.Uint8Array, stale: Schema.Boolean },
    success: Schema.Uint8Array,
    error: Schema.Union([...proposeFailures, ValueCorrupted])
  }),
  Rpc.make("ReplicaOpenSession", {
    payload: { sessionId: SessionId },
    error: Schema.Union([...proposeFailures, TooManySessions])
  }),
  Rpc.make("ReplicaCloseSession", {
    payload: { sessionId: SessionId },
    error: Schema.Union(proposeFailures)
  })
) {}
