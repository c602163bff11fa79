/** The bounds and time-outs of one node. Every wait and every queue takes its limit from here. */
import * as Context from "effect/Context"
import type * as Duration from "effect/Duration"

export interface NodeSettings {
  /** Length of one tick of the Raft clock, in milliseconds. */
  readonly tickMillis: number
  /** The number of ticks without a leader before a follower campaigns. Random jitter can double the wait. */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** How long a caller waits for its proposal to be applied. */
  readonly proposalTimeoutMillis: number
  /** How long a linearizable read waits for its index to be confirmed and applied. */
  readonly readTimeoutMillis: number
  /** The leader logs `RequestSlow` for a write that takes longer than this. */
  readonly slowRequestMillis: number
  /**
   * How long the cutover waits for user proposals in flight. After this time, it fails and changes nothing.
   */
  readonly drainTimeoutMillis: number
  /** How long the caller waits for a cutover to finish, once the cutover marker may be in the log. */
  readonly cutoverTimeoutMillis: number
  /**
   * How long the cutover waits for the leader to register as a writer of sealed entries. After this time, the
   * cutover fails.
   */
  readonly registrationTimeoutMillis: number
  /** How long the capability check waits for a member, including the new connection to that member. */
  readonly capabilityTimeoutMillis: number
  /** How long a member may take to answer a request for its status. */
  readonly surveyTimeoutMillis: number
  /** The maximum number of inputs that wait for the Raft driver. Further inputs are refused. */
  readonly inboxCountMax: number
  /** The maximum bytes of peer messages that wait for the Raft driver. Further messages are dropped. */
  readonly receivedBytesMax: number
  /** The maximum number of user requests that wait to be appended. Further requests are refused. */
  readonly pendingCountMax: number
  readonly pendingBytesMax: number
  /** The maximum number of requests in one entry. */
  readonly batchCountMax: number
  /** The maximum bytes of requests in one entry. A single larger request gets its own entry. */
  readonly batchBytesMax: number
  /** The maximum bytes of entries that a leader has appended but not yet applied. */
  readonly uncommittedBytesMax: number
  /** The maximum memory for decrypted key names. A name outside this cache costs a decryption to read. */
  readonly nameCacheBytesMax: number
  /** A user request fails with `SpaceLow` if it would leave fewer than this many bytes free on the disk. */
  readonly freeBytesMin: number
  /** The node halts if a commit would leave fewer than this many bytes free on the disk. */
  readonly freeBytesHalt: number
  /**
   * A client session expires after `sessionIdleMillis` without use. The leader checks every
   * `sessionScanMillis`.
   */
  readonly sessionIdleMillis: number
  readonly sessionScanMillis: number
  /** The history of changes is deleted after no client has watched for this long. */
  readonly historyIdleMillis: number
  /** The leader rotates a DEK after the key has been used for this many encryptions. */
  readonly keySealsMax: number
  /** The leader rotates a DEK at this age; 0 means never. */
  readonly keyAgeMaxMillis: number
  /** A learner can be promoted only if it lags by at most this many committed entries. */
  readonly learnerLagMax: number
  /** How long a new node gets to catch up before it becomes a voter. A slower node stays a learner. */
  readonly learnerCatchUpTimeoutMillis: number
  /** How long connecting to a peer may take, including the handshake. */
  readonly peerConnectTimeoutMillis: number
  /** The pause before a peer is dialled again. It doubles from `min` to `max`, with jitter. */
  readonly peerBackoffMillis: { readonly min: number; readonly max: number }
  /**
   * How long a peer may be silent before it is dialled again. Each member sends five keep-alive messages in
   * this period, so all nodes of a cluster need the same value.
   */
  readonly peerStallMillis: number
  /** The maximum number of messages that are queued for one peer. Further messages are dropped. */
  readonly peerQueueCountMax: number
  readonly peerQueueBytesMax: number
  /** The maximum number of client connections to this node. Further connections are closed. */
  readonly clientConnectionsMax: number
  /** How long a client may send nothing before it is disconnected. Clients ping every 5 s. */
  readonly clientSilenceMillis: number
  /** How long a client may leave an answer unread before it is disconnected. */
  readonly clientStallMillis: number
  /**
   * The maximum bytes of values that clients have requested but not yet received. Further reads wait. The
   * limits per connection and per node must both be at least `Limits.answerBytesMax`.
   */
  readonly answerBytesMax: { readonly connection: number; readonly node: number }
  /**
   * Like `answerBytesMax`, for transactions that might write. Each such transaction reserves the size of its
   * largest possible answer.
   */
  readonly writtenAnswerBytesMax: { readonly connection: number; readonly node: number }
  /**
   * The maximum bytes of unanswered client writes, including writes that are queued, being appended, or
   * waiting for a leader. Further writes are refused.
   */
  readonly clientWriteBytesMax: number
  /** The maximum number of unanswered client requests. Further requests are refused. */
  readonly clientRequestsMax: number
  /** The maximum number of incoming peer connections. */
  readonly peerConnectionsMax: number
  /**
   * The maximum number of snapshots that are sent at a time. The same limit applies to receiving snapshots.
   */
  readonly snapshotTransfersMax: number
  /**
   * The log is compacted when it exceeds `compactionEntries` or `compactionBytes`. Compaction removes only
   * entries whose effects are durable in the state.
   */
  readonly compactionEntries: number
  readonly compactionBytes: number
  /** The number of entries that a compaction keeps for lagging members. It keeps fewer if they are large. */
  readonly compactionTailEntries: number
  /** The maximum bytes of entries that are applied in one commit of the state. */
  readonly applyBytesMax: number
}

/** The `…Millis` settings of {@link NodeSettings} as durations, such as `proposalTimeout`. */
export type NodeDurations = {
  readonly [Setting in keyof NodeSettings as Setting extends `${infer Name}Millis`
    ? Name
    : never]: NodeSettings[Setting] extends number
    ? Duration.Input
    : { readonly min: Duration.Input; readonly max: Duration.Input }
}

/**
 * The settings that an embedder may pass. A time is given in milliseconds or as a duration, and is rounded
 * up to whole milliseconds. It must be finite and positive.
 */
export type NodeSettingsInput = Partial<NodeSettings> & Partial<NodeDurations>

export class NodeConfig extends Context.Service<NodeConfig, NodeSettings>()("sealog/NodeConfig") {}
