/**
 * The metrics of one node. Each metric is defined by its `help` string, and docs/reference/metrics.md says
 * what to monitor.
 *
 * Every series has the labels `node` and `group`, to distinguish the nodes in one process. A label never
 * holds a user's key or value, or any key material. Reading a metric changes nothing.
 * Proof: `test/layers/base/telemetry/Metrics.test.ts`, `test/e2e/Metrics.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as RequestCounts from "../../../domain/base/telemetry/RequestCounts.ts"
import * as RestartRisk from "../../../domain/base/telemetry/RestartRisk.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import { RenouncedReason } from "../../../domain/replication/engine/Candidacy.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as StoreSize from "../../../domain/storage/StoreSize.ts"
import * as ExpiryFault from "../../../domain/store/expiry/ExpiryFault.ts"
import { version } from "../../../domain/Version.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { ServerCertificate } from "../../../services/encryption/ServerCertificate.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { isInDatabase, SharedLead } from "../../../services/replication/SharedLead.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as MetricFamily from "./MetricFamily.ts"

const { counter, gauge, histogram, seriesOf, stateSet } = MetricFamily

type Families = ReadonlyArray<MetricFamily.Family>

const roles = ["Follower", "PreCandidate", "Candidate", "Leader"] as const

const flag = (isSet: boolean) => (isSet ? 1 : 0)

const requests = ({ counters }: Telemetry["Service"]): Families => {
  const { byKind } = counters.requests
  return [
    counter(
      "sealog_requests_total",
      "Requests for keys that clients have sent to this node, by kind and outcome",
      RequestCounts.kinds.flatMap((kind) => seriesOf("outcome", byKind[kind].outcomes, { kind }))
    ),
    histogram(
      "sealog_request_seconds",
      "Time from the arrival of a request for keys until its answer is ready",
      RequestCounts.kinds.map((kind) => ({
        labels: { kind },
        read: () => byKind[kind].seconds.state()
      }))
    )
  ]
}

/** The metrics of one client. They get the label `client`, which `MetricsServer` shows only to some. */
const ofClient = (counts: RequestCounts.ClientCounts): Families => [
  counter(
    "sealog_client_requests_total",
    "Requests for keys that the client has sent to this node",
    () => counts.requestCount
  ),
  counter(
    "sealog_client_sent_bytes_total",
    "Bytes of the results that this node has returned for the client's requests for keys",
    () => counts.sentBytes
  )
]

/** The metrics of user requests and their batches. */
const proposals = ({ counters, depths }: Telemetry["Service"]): Families => [
  counter(
    "sealog_proposals_total",
    "User requests by final outcome",
    seriesOf("outcome", counters.proposals)
  ),
  counter(
    "sealog_proposal_refusals_total",
    "Refused user requests, by reason. The server retries some refused requests automatically.",
    seriesOf("reason", counters.refusals)
  ),
  counter(
    "sealog_proposal_timeouts_total",
    "Requests whose caller timed out. These requests are also counted in sealog_proposals_total.",
    () => counters.proposalTimeouts
  ),
  counter(
    "sealog_batches_total",
    "Batches of user requests that were appended as a log entry",
    () => counters.batchRequests.state().count
  ),
  histogram("sealog_batch_requests", "User requests in one batch", () =>
    counters.batchRequests.state()
  ),
  gauge(
    "sealog_inbox_inputs",
    "Inputs, such as messages from peers, that the Raft engine has not processed yet",
    () => depths.inboxCount()
  ),
  gauge("sealog_pending_requests", "User requests that wait for the next batch", () =>
    depths.pendingCount()
  ),
  gauge("sealog_pending_bytes", "Bytes of the user requests that wait for the next batch", () =>
    depths.pendingBytes()
  )
]

const log = ({ counters }: Telemetry["Service"]): Families => [
  counter(
    "sealog_entries_appended_total",
    "Log entries with requests or commands that this node has appended as leader",
    () => counters.entriesAppended
  ),
  counter("sealog_entries_applied_total", "Entries applied", () => counters.entriesApplied),
  gauge(
    "sealog_snapshot_saved_timestamp_seconds",
    "When this node last saved a complete snapshot file. 0 if no file was saved since the node started.",
    () => counters.snapshotSavedAtMillis / 1_000
  ),
  histogram("sealog_log_sync_seconds", "Duration of each durable write to the log", () =>
    counters.logSyncSeconds.state()
  ),
  histogram("sealog_apply_seconds", "Time taken to apply each batch of committed entries", () =>
    counters.applySeconds.state()
  )
]

const disk: Effect.Effect<Families, never, StateStore | Telemetry> = Effect.gen(function* () {
  const { depths } = yield* Telemetry
  const { writeWaitMillis } = yield* StateStore
  const lead = Option.getOrUndefined(yield* Effect.serviceOption(SharedLead))
  const logWaitMillis = (): number => (isInDatabase(lead) ? 0 : (depths.logWaitMillis?.() ?? 0))
  return [
    gauge(
      "sealog_disk_wait_seconds",
      "How long the oldest unfinished write has waited for this node's disk",
      () => Math.max(logWaitMillis(), writeWaitMillis?.() ?? 0) / 1_000
    )
  ]
})

const raft = Effect.gen(function* () {
  const { counters } = yield* Telemetry
  const engine = yield* RaftEngine
  const applied = yield* AppliedState
  const flushedIndex = yield* makeFlushedIndex
  return [
    gauge("sealog_raft_term", "Current term", () => engine.status().term),
    gauge(
      "sealog_raft_role",
      "1 for this member's current role, 0 for the other roles",
      stateSet("role", roles, () => engine.status().role)
    ),
    gauge("sealog_raft_is_leader", "1 if this member leads", () =>
      flag(engine.status().role === "Leader")
    ),
    gauge("sealog_raft_has_leader", "1 if this member knows which member is the leader", () =>
      flag(engine.status().leader !== undefined)
    ),
    counter(
      "sealog_leaderships_total",
      "Times this member has become leader",
      () => counters.leadershipsGained
    ),
    counter(
      "sealog_received_messages_total",
      "Messages from peers by outcome",
      seriesOf("fate", counters.receivedMessages)
    ),
    gauge(
      "sealog_candidacy_renounced",
      "1 if this node cannot become the leader. The label gives the reason.",
      stateSet("reason", RenouncedReason.literals, () => engine.candidacyRenounced())
    ),
    gauge("sealog_log_first_index", "First index of the log", () => engine.status().firstIndex),
    gauge("sealog_log_last_index", "Last index of the log", () => engine.status().lastIndex),
    gauge(
      "sealog_committed_index",
      "Highest index known to be committed",
      () => engine.status().commit
    ),
    gauge("sealog_applied_index", "Highest index applied", () => applied.position.index),
    gauge(
      "sealog_flushed_index",
      "Index of the last log entry whose changes to the state are on disk",
      flushedIndex
    ),
    gauge("sealog_revision", "Revision of the state machine", () => applied.revision)
  ] satisfies Families
})

/**
 * Returns a function that reads the applied index of the state on disk. Newer entries may already be applied
 * in memory.
 */
const makeFlushedIndex = Effect.gen(function* () {
  const { groupId } = yield* Boot
  const { durable } = yield* StateStore
  return () =>
    Result.match(ReplicatedState.appliedOf(durable, groupId), {
      onSuccess: (applied) => applied?.index ?? 0,
      // If the stored index is damaged, return 0 so that the scrape succeeds. The node reports the damage at
      // its next start.
      onFailure: () => 0
    })
})

const encryption = Effect.gen(function* () {
  const { counters } = yield* Telemetry
  const sidecar = yield* Sidecar
  const opening = yield* Boot
  return [
    counter(
      "sealog_seals_total",
      "Log entries (envelope=raft) and values (envelope=storage) that this node has encrypted",
      seriesOf("envelope", counters.seals)
    ),
    counter(
      "sealog_opens_total",
      "Log entries and values that this node has decrypted",
      seriesOf("envelope", counters.opens)
    ),
    counter(
      "sealog_open_failures_total",
      "Log entries and values that could not be decrypted, by reason",
      (["raft", "storage"] as const).flatMap((envelope) =>
        seriesOf("reason", counters.openFailures[envelope], { envelope })
      )
    ),
    gauge(
      "sealog_encryption_phase",
      "Encryption phase: 0 = plaintext, 1 = values encrypted, 2 = values and log encrypted",
      () => SidecarState.phase(sidecar.state())
    ),
    gauge(
      "sealog_cutover_index",
      "Log index after which entries are encrypted, or 0 if log encryption is off",
      () => sidecar.state().raftEnvelopeCutoverIndex
    ),
    gauge(
      "sealog_nonce_write_count",
      "Log entries that this node has encrypted since it started",
      () => counters.seals.raft
    ),
    gauge(
      "sealog_local_epoch",
      "This process's epoch for the active raft data key, or 0 if it has none yet. The epoch is a counter that reveals a restored or cloned disk.",
      () => opening.currentEpoch(sidecar.state().active.raft) ?? 0
    )
  ] satisfies Families
})

const cutover = Effect.gen(function* () {
  const { counters } = yield* Telemetry
  const barrier = yield* QuiescenceBarrier
  return [
    counter(
      "sealog_cutovers_total",
      "Attempts on this node to turn on log encryption (cutovers), by outcome",
      seriesOf("end", counters.cutovers)
    ),
    gauge("sealog_barrier_closed", "1 while a cutover blocks user requests", () =>
      flag(barrier.state().isClosed)
    ),
    gauge(
      "sealog_barrier_closed_for_seconds",
      "How long the current cutover has blocked user requests; 0 if none are blocked",
      () => (barrier.closedForMillis() ?? 0) / 1_000
    ),
    counter(
      "sealog_barrier_closed_seconds_total",
      "Total time that cutovers blocked user requests, excluding a cutover in progress",
      () => counters.barrierClosedSeconds
    ),
    counter(
      "sealog_cutover_step_seconds_total",
      "Total time that this node spent in each cutover step, excluding a cutover in progress",
      seriesOf("step", counters.cutoverStepSeconds)
    ),
    gauge(
      "sealog_barrier_in_flight",
      "User requests accepted and not yet applied or failed",
      () => barrier.state().inflightCount
    )
  ] satisfies Families
})

const clients = ({ counters, depths }: Telemetry["Service"]): Families => [
  gauge("sealog_client_connections", "Open client connections", () =>
    depths.clientConnectionCount()
  ),
  gauge(
    "sealog_client_answer_bytes",
    "Bytes reserved for answers that clients have not read yet",
    () => depths.answerBytes()
  ),
  counter(
    "sealog_client_hangups_total",
    "Clients that this node has disconnected, by reason",
    seriesOf("reason", counters.clientHangUps)
  ),
  counter(
    "sealog_access_log_lost_lines_total",
    "Lines of the access log that were lost, because the output was stalled or failed",
    () => counters.lostAccessLines
  )
]

const identity = Effect.gen(function* () {
  const { bootCount } = yield* Boot
  return [
    gauge(
      "sealog_boot_count",
      "Times the data directory was opened, including this time",
      () => bootCount
    ),
    gauge("sealog_build_info", "Always 1. The labels identify the running software.", [
      { labels: { version, node_version: process.version }, read: () => 1 }
    ])
  ] satisfies Families
})

const space = Effect.gen(function* () {
  const { freeBytes } = yield* FreeSpace
  const { freeBytesHalt, freeBytesMin, storeBytesMax } = yield* NodeConfig
  const mark = yield* DamageMark
  const store = yield* StateStore
  return [
    gauge(
      "sealog_store_bytes",
      "Size of the data, without the watch history and the sessions",
      () => mark.unlessDamaged(() => StoreSize.of(store).dataBytes) ?? Number.NaN
    ),
    gauge(
      "sealog_store_quota_bytes",
      "Size of the data at which puts are refused, or 0 for no quota",
      () => storeBytesMax
    ),
    gauge("sealog_free_bytes", "Free bytes on the disk that holds the data directory", freeBytes),
    gauge(
      "sealog_free_bytes_mark",
      "Limits on free disk space. The node refuses writes below one limit (mark=refuse), and stops below the other (mark=halt).",
      [
        { labels: { mark: "refuse" }, read: () => freeBytesMin },
        { labels: { mark: "halt" }, read: () => freeBytesHalt }
      ]
    )
  ] satisfies Families
})

const dayMillis = 24 * 60 * 60_000

/** A gauge of the days until the operator's TLS certificate expires, if the operator has supplied one. */
const certificate = Effect.gen(function* () {
  const serverCertificate = Option.getOrUndefined(yield* Effect.serviceOption(ServerCertificate))
  const clock = yield* Clock.Clock
  if (serverCertificate === undefined) return []
  const millisLeft = () =>
    serverCertificate.current().endsAtMillis - clock.currentTimeMillisUnsafe()
  return [
    gauge(
      "sealog_certificate_days_left",
      "Days until the operator-supplied TLS certificate expires",
      () => millisLeft() / dayMillis
    )
  ] satisfies Families
})
const integrity = Effect.gen(function* () {
  const { current } = yield* DamageMark
  const { recentAtMillis } = yield* Rebuilds
  const { isRolledBack } = yield* RaftEngine
  const { counters } = yield* Telemetry
  return [
    gauge(
      "sealog_state_damaged",
      "1 if this node has found damage in its data. The label gives the reason.",
      stateSet("reason", [...Mark.reasons, "rolledBack"], () =>
        isRolledBack() ? "rolledBack" : current()
      )
    ),
    gauge(
      "sealog_state_rebuilt",
      "1 for a day after this node has replaced its damaged state by itself",
      () => Number(recentAtMillis() !== undefined)
    ),
    counter(
      "sealog_state_scans_total",
      "Completed scans of the state for damage",
      () => counters.scans
    ),
    gauge(
      "sealog_restart_unsafe",
      "1 if a start would not find the files or the KEK that the node is using. The label says which.",
      RestartRisk.reasons.map((reason) => ({
        labels: { reason },
        read: () => Number(counters.restartRisks.has(reason))
      }))
    )
  ] satisfies Families
})

const expiry = ({ counters }: Telemetry["Service"]): Families => [
  counter(
    "sealog_expired_keys_total",
    "Expired keys that this node has deleted as leader",
    () => counters.expiredKeys
  ),
  gauge(
    "sealog_expiry_oldest_due_seconds",
    "How long the oldest key that awaits deletion is past its deadline. 0 if no key is due.",
    () => counters.oldestDueMillis / 1_000
  ),
  gauge(
    "sealog_expiry_fault",
    "1 if a clock, a setting or a backlog disturbs the expiry of keys. The label gives the reason.",
    stateSet("reason", ExpiryFault.reasons, () => counters.expiryFault)
  )
]

/** Returns the families that exist from the start, for the node in the current Effect context. */
export const families = Effect.gen(function* () {
  const telemetry = yield* Telemetry
  const groups: ReadonlyArray<Families> = [
    yield* identity,
    yield* raft,
    requests(telemetry),
    proposals(telemetry),
    clients(telemetry),
    log(telemetry),
    yield* disk,
    yield* encryption,
    yield* cutover,
    yield* space,
    yield* integrity,
    expiry(telemetry),
    yield* certificate
  ]
  return groups.flat()
})

/** Registers the metrics while the node is open. */
export const layer = Layer.effectDiscard(
  Effect.gen(function* () {
    const { groupId, nodeName } = yield* Boot
    const labels = { node: nodeName, group: String(groupId) }
    yield* MetricFamily.register(yield* families, labels)
    const { counters } = yield* Telemetry
    const runFork = Effect.runForkWith(yield* Effect.context<Scope.Scope>())
    counters.requests.watchClients((client, counts) => {
      runFork(MetricFamily.register(ofClient(counts), { ...labels, client }))
    })
  })
)
