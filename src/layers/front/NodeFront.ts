/**
 * The services that RPC handlers and embedding programs call. A call passes through retries
 * (`RetryPolicies`), then through forwarding, and then reaches the node's own service (SPEC §9, §13).
 *
 * Retries are outermost, so that a call starts over and finds the new leader after an election.
 * Proof: `test/layers/front/Forwarding.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { CutoverOutcomeUnknown } from "../../domain/encryption/Errors.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import type { ClusterAdmin } from "../../services/administration/ClusterAdmin.ts"
import type { Audit } from "../../services/cleanup/Audit.ts"
import type { AuditSurvey } from "../../services/cleanup/AuditSurvey.ts"
import type { ClusterScrub } from "../../services/cleanup/ClusterScrub.ts"
import type { KeyRetirement } from "../../services/cleanup/KeyRetirement.ts"
import type { Scrub } from "../../services/cleanup/Scrub.ts"
import { Cutover } from "../../services/cutover/Cutover.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import type { EncryptionSurvey } from "../../services/encryption/EncryptionSurvey.ts"
import { SnapshotSaver } from "../../services/engine/SnapshotSaver.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"
import { Leases } from "../../services/requests/Leases.ts"
import type { Replica } from "../../services/requests/Replica.ts"
import type { Watch } from "../../services/requests/Watch.ts"
import * as AuditSurveyLive from "./AuditSurveyLive.ts"
import * as ClusterAdminFront from "./ClusterAdminFront.ts"
import * as ClusterScrubLive from "./ClusterScrubLive.ts"
import * as EncryptionAdminFront from "./EncryptionAdminFront.ts"
import * as EncryptionSurveyLive from "./EncryptionSurveyLive.ts"
import * as KeyRetirementFront from "./KeyRetirementFront.ts"
import * as KvStoreFront from "./KvStoreFront.ts"
import * as MemberConnectionSocket from "./MemberConnectionSocket.ts"
import * as ReplicaFront from "./ReplicaFront.ts"
import * as Routes from "./Routes.ts"
import * as WatchFront from "./WatchFront.ts"

type Administration =
  | AccessAdmin
  | ClusterAdmin
  | EncryptionAdmin
  | Cutover
  | KeyRetirement
  | SnapshotSaver
type Front = Administration | AuditSurvey | ClusterScrub | EncryptionSurvey
type Needs = Audit | NodeConfig | NodeStatus | QuiescenceBarrier | Scrub

/**
 * Provides `AccessAdmin` on any member. Changes are forwarded to the leader. Reads are served by this node
 * (SPEC §9, §21). Proof: `test/e2e/Access.test.ts`.
 */
const makeAccessAdmin = Effect.gen(function* () {
  const admin = yield* AccessAdmin
  const { leader } = yield* Routes.make
  return AccessAdmin.of({
    current: admin.current,
    isClosed: admin.isClosed,
    confirmed: admin.confirmed,
    fingerprint: admin.fingerprint,
    fileOf: admin.fileOf,
    saw: admin.saw,
    usersOf: admin.usersOf,
    unrecorded: admin.unrecorded,
    recorded: admin.recorded,
    record: (use) => leader("AccessSeen", use, admin.record(use)),
    add: (grant) => leader("AccessAdd", grant, admin.add(grant)),
    renewKey: (keyId) =>
      leader("AccessRenewKey", { keyId }, admin.renewKey(keyId), ({ fingerprint }) => fingerprint),
    remove: (name) => leader("AccessRemove", { name }, admin.remove(name)),
    open: leader("AccessOpen", undefined, admin.open)
  })
})

/**
 * Provides `Cutover` on any member. The leader runs the whole cutover. During an election, a call waits until
 * there is a leader. While a cutover runs, a second cutover is rejected at once (SPEC §9, §12, §13).
 *
 * If the caller disconnects, the leader continues the cutover as SPEC §12 ("Release rule") describes. If the
 * leader is lost, the call fails with `CutoverOutcomeUnknown`, because the cutover marker may already be in
 * the logs of other members. Proof: `test/layers/front/Forwarding.test.ts`, `CutoverCluster.test.ts`.
 */
const makeCutover = Effect.gen(function* () {
  const cutover = yield* Cutover
  const { leader } = yield* Routes.make
  return Cutover.of({
    ...cutover,
    enableRaftEnvelope: Effect.catchTag(
      leader("EnableRaftEnvelope", undefined, cutover.enableRaftEnvelope),
      "LeaderLost",
      () => Effect.fail(new CutoverOutcomeUnknown({}))
    ),
    dryRun: leader("CutoverDryRun", undefined, cutover.dryRun, ({ cutoverIndex, nodes }) => ({
      cutoverIndex,
      nodes: nodes.map(({ nodeName, reason, softwareVersion }) => ({
        nodeName,
        softwareVersion,
        reason
      }))
    }))
  })
})

/**
 * Provides `Leases` on any member. Every call is forwarded to the leader, and is safe to repeat (SPEC §9,
 * §23).
 *
 * Proof: `test/e2e/Leases.test.ts`.
 */
const makeLeases = Effect.gen(function* () {
  const leases = yield* Leases
  const { leader } = yield* Routes.make
  return Leases.of({
    grant: (lease) => leader("LeaseGrant", lease, leases.grant(lease)),
    keepAlive: (leaseId) => leader("LeaseKeepAlive", { leaseId }, leases.keepAlive(leaseId)),
    revoke: (leaseId) => leader("LeaseRevoke", { leaseId }, leases.revoke(leaseId)),
    list: leader("LeaseList", undefined, leases.list)
  })
})

/**
 * Provides `SnapshotSaver` on any member. During an election, a save waits until there is a leader (SPEC §9).
 * Proof: `test/e2e/Snapshot.test.ts`.
 */
const makeSnapshotSaver = Effect.gen(function* () {
  const { prove, save, saveOwn } = yield* SnapshotSaver
  const { here } = yield* Routes.make
  return SnapshotSaver.of({ save: here("SnapshotSave", save), saveOwn, prove })
})

const administrationOver = Layer.mergeAll(
  EncryptionAdminFront.layer,
  Layer.effect(Cutover, makeCutover),
  ClusterAdminFront.layer,
  Layer.effect(AccessAdmin, makeAccessAdmin),
  Layer.effect(SnapshotSaver, makeSnapshotSaver),
  ClusterScrubLive.layer,
  KeyRetirementFront.layer
).pipe(Layer.provideMerge(AuditSurveyLive.layer), Layer.merge(EncryptionSurveyLive.layer))

/**
 * Builds a layer that adds retries and forwarding to a node's services. Forwarded calls travel over
 * `connection`. `More` lists any services beyond `Replica` and administration, such as the key-value store.
 */
export type FrontOver<More> = <R>(
  connection: Layer.Layer<MemberConnection, never, R>
) => Layer.Layer<Front | More | Replica, never, Administration | More | Needs | R | Replica>

/** Adds retries and forwarding to a node with any state machine. */
export const replicaOver: FrontOver<never> = (connection) =>
  Layer.provide(Layer.merge(administrationOver, ReplicaFront.layerOver), connection)

/** The key-value store and the services that are built on it. */
export type Store = KvStore | Leases | Watch

const storeOver = Layer.mergeAll(
  KvStoreFront.layer,
  WatchFront.layer,
  Layer.effect(Leases, makeLeases)
)

/** Adds retries and forwarding to a node with the key-value store. */
export const layerOver: FrontOver<Store> = (connection) =>
  Layer.merge(replicaOver(connection), Layer.provide(storeOver, connection))

/** Like {@link layerOver}, and reaches the other members over sockets. */
export const layer = layerOver(MemberConnectionSocket.layer)
