/**
 * The interface through which an embedding program uses this node's copy of the replicated state machine
 * (SPEC §7, §9).
 *
 * Requests and queries are bytes in the program's own format, and only the program's `StateMachine`
 * interprets them. During an election or a cutover, a call waits instead of failing.
 * Proof: `test/layers/store/Replica.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Malformed } from "../../domain/base/bytes/Errors.ts"
import type { LeaderLost, ProposalTimedOut } from "../../domain/replication/engine/Errors.ts"
import type { SessionRefusal } from "../../domain/replication/engine/Outcome.ts"
import type { SessionId, SessionSequence } from "../../domain/replication/log/Request.ts"
import type { RequestTooLarge, ValueCorrupted } from "../../domain/store/kv/Errors.ts"
import type { SequenceOutOfRange, TooManySessions } from "../../domain/store/session/Errors.ts"
import type { EngineFailure } from "../replication/EngineFailure.ts"
import type { ReadRejection } from "../replication/RaftEngine.ts"
import type { ProposeFailure } from "./Coordinator.ts"

/**
 * Failures of a proposal. After `ProposalTimedOut`, `NodeStopped` or `LeaderLost`, the request might still be
 * applied.
 */
export type ReplicaWriteFailure = ProposeFailure | LeaderLost | RequestTooLarge
/**
 * Failures of a read. A stale read fails only with `ValueCorrupted`, `NodeStopped` or `Malformed`.
 * `Malformed` occurs only if your state machine throws it.
 */
export type ReplicaReadFailure = ReadRejection | ProposalTimedOut | ValueCorrupted | Malformed

/**
 * Proposes requests to your `StateMachine`, and runs queries against it (SPEC §7, §9). Requests and queries
 * are bytes in your own format; `SchemaMachine` adds types. During an election or a cutover, a call waits
 * instead of failing.
 */
export class Replica extends Context.Service<
  Replica,
  {
    /**
     * Proposes one request. Returns the state machine's result once the request is durable on a quorum and
     * applied by the leader. A follower forwards the request to the leader. During an election or a cutover
     * the call waits, for at most `proposalTimeoutMillis`. If you interrupt the call before the request is
     * batched into a log entry, the request is withdrawn.
     */
    readonly propose: (request: Uint8Array) => Effect.Effect<Uint8Array, ReplicaWriteFailure>
    /**
     * Opens a session under a random id that you chose. If the outcome is unknown, or the session has
     * ended, choose a new id. A reopened session would apply a repeated write again.
     */
    readonly openSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | LeaderLost | TooManySessions>
    /**
     * Ends a session, and deletes the results that were kept for answering retries. Call this after the
     * session's last write. An unknown session is not an error. A session that you do not close ends after it
     * has been idle for `sessionIdleMillis`, or for 30 s if a new session needs its room.
     */
    readonly closeSession: (
      sessionId: SessionId
    ) => Effect.Effect<void, ProposeFailure | LeaderLost>
    /**
     * Like `propose`, but within a session. The request is applied only once. If you repeat the call with the
     * same sequence number, for example after a time-out or a restart, you get the first result.
     */
    readonly proposeOnce: (
      request: Uint8Array,
      write: SessionSequence
    ) => Effect.Effect<Uint8Array, ReplicaWriteFailure | SessionRefusal | SequenceOutOfRange>
    /**
     * Queries the state machine. The read is linearizable: it sees every request that any node answered
     * before the call. With `stale`, a running node answers at once from its own applied state.
     */
    readonly read: (
      query: Uint8Array,
      options?: {
        /** Reads the node's own applied state, which may lag behind the cluster. Default: false. */
        readonly stale?: boolean | undefined
      }
    ) => Effect.Effect<Uint8Array, ReplicaReadFailure>
    /** Returns once this node has applied everything that was committed before the call. */
    readonly caughtUp: Effect.Effect<void, ReadRejection | ProposalTimedOut>
    /** Never succeeds; fails when the node has halted. Fix the cause, then restart the node. */
    readonly stopped: Effect.Effect<never, EngineFailure>
  }
>()("sealog/Replica") {}
