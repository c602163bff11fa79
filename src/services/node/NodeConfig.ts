/** The bounds and time-outs of one node. Every wait and every queue takes its limit from here. */
import * as Context from "effect/Context"
import type * as Duration from "effect/Duration"

export interface NodeSettings {
  /** Length of one tick of the Raft clock, in milliseconds. */
  readonly tickMillis: number
  /** Ticks without a leader before a follower campaigns, plus a random jitter of up to as many again. */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** How long a caller waits for its proposal to be applied. */
  readonly proposalTimeoutMillis: number
  /** How long a linearizable read waits for its index to be confirmed and applied. */
  readonly readTimeoutMillis: number
  /** A write that takes longer on the leader is reported as `RequestSlow`. */
  readonly slowRequestMillis: number
  /** How long the cutover waits for user proposals in flight. After that it gives up without a change. */
  readonly drainTimeoutMillis: number
  /** How long the caller of the cutover waits once its marker may be in the log. */
  readonly cutoverTimeoutMillis: number
  /** How long the cutover waits for the leader's registration before it gives up. */
  readonly registrationTimeoutMillis: number
  /** How long the capability gate waits for the answer of a member: one election time-out. */
  readonly capabilityTimeoutMillis: number
  /** How long a member may take to answer a request for its status. */
  readonly surveyTimeoutMillis: number
  /** Inputs waiting for the driver; more are refused. */
  readonly inboxCountMax: number
  /** Bytes of peers' messages waiting for the driver; more are dropped. */
  readonly receivedBytesMax: number
  /** User requests waiting to be appended; more are refused. */
  readonly pendingCountMax: number
  readonly pendingBytesMax: number
  /** Requests in one entry. */
  readonly batchCountMax: number
  /** Request bytes in one entry, unless a single request is larger. */
  readonly batchBytesMax: number
  /** Entry bytes a leader may have appended and not yet applied. */
  readonly uncommittedBytesMax: number
  /** Free disk space, in bytes, that users' requests must leave. Otherwise they fail with `SpaceLow`. */
  readonly freeBytesMin: number
  /** Free disk space that every commit must leave. The node stops rather than go below it. */
  readonly freeBytesHalt: number
  /** How long a client session may be idle before it may be ended, and how often the leader checks. */
  readonly sessionIdleMillis: number
  readonly sessionScanMillis: number
  /** The history of changes is deleted after no client has watched for this long. */
  readonly historyIdleMillis: number
  /** The leader rotates a DEK after this many seals. */
  readonly keySealsMax: number
  /** The leader rotates a DEK at this age; 0 means never. */
  readonly keyAgeMaxMillis: number
  /** Committed entries that a learner may lack when it is promoted. */
  readonly learnerLagMax: number
  /** How long adding a voter waits for the node to catch up. After that the node stays a learner. */
  readonly learnerCatchUpTimeoutMillis: number
  /** How long connecting to a peer may take, including the handshake. */
  readonly peerConnectTimeoutMillis: number
  /** The pause before a peer is dialled again. It doubles from `min` to `max`, with jitter. */
  readonly peerBackoffMillis: { readonly min: number; readonly max: number }
  /**
   * How long a peer may be silent before it is dialled again. Each member sends something five times in this
   * period, so all nodes of a cluster need the same value.
   */
  readonly peerStallMillis: number
  /** Messages waiting for one peer; more are dropped. */
  readonly peerQueueCountMax: number
  readonly peerQueueBytesMax: number
  /** Client connections to this node; further connections are closed. */
  readonly clientConnectionsMax: number
  /** How long a client may send nothing before it is disconnected. Clients ping every 5 s. */
  readonly clientSilenceMillis: number
  /** How long a client may leave an answer unread before it is disconnected. */
  readonly clientStallMillis: number
  /**
   * Bytes of values that clients have requested and not read yet; further reads wait. At least
   * `Limits.answerBytesMax`.
   */
  readonly answerBytesMax: { readonly connection: number; readonly node: number }
  /** The same limit for transactions that may write. Each counts with its largest possible answer. */
  readonly writtenAnswerBytesMax: { readonly connection: number; readonly node: number }
  /**
   * Bytes of clients' unanswered writes, whether they are queued, being appended or waiting for a leader;
   * more are refused.
   */
  readonly clientWriteBytesMax: number
  /** Unanswered requests of clients; more are refused. */
  readonly clientRequestsMax: number
  /** Connections that peers may have opened to this node. */
  readonly peerConnectionsMax: number
  /** Snapshots sent at a time. As many may be received at a time. */
  readonly snapshotTransfersMax: number
  /** A log with more entries or more bytes is compacted, as far as the state is durable. */
  readonly compactionEntries: number
  readonly compactionBytes: number
  /** Entries that a compaction keeps for lagging members; fewer if the entries are large. */
  readonly compactionTailEntries: number
  /** Entry bytes applied in one commit of the state. */
  readonly applyBytesMax: number
}

/** Each time of {@link NodeSettings} as a duration: `proposalTimeout` for `proposalTimeoutMillis`. */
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
