/**
 * The services that RPC handlers and embedding programs call. A call passes through retries
 * (`RetryPolicies`), then through forwarding, and then reaches the node's own service (SPEC §9, §13).
 *
 * Retries are outermost, so that a call starts over and finds the new leader after an election.
 * Proof: `test/layers/server/forwarding/Forwarding.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Endpoint from "../../../domain/Endpoint.ts"
import { CutoverOutcomeUnknown } from "../../../domain/encryption/Errors.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { PayloadOf } from "../../../domain/server/api/Operations.ts"
import * as History from "../../../domain/store/watch/History.ts"
import * as KeyWait from "../../../domain/store/watch/KeyWait.ts"
import type { Audit } from "../../../services/encryption/Audit.ts"
import type { AuditSurvey } from "../../../services/encryption/AuditSurvey.ts"
import type { ClusterScrub } from "../../../services/encryption/ClusterScrub.ts"
import { Cutover } from "../../../services/encryption/Cutover.ts"
import type { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import type { EncryptionSurvey } from "../../../services/encryption/EncryptionSurvey.ts"
import type { KeyRetirement } from "../../../services/encryption/KeyRetirement.ts"
import { Purger } from "../../../services/encryption/Purger.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { Rewriter } from "../../../services/encryption/Rewriter.ts"
import type { Scrub } from "../../../services/encryption/Scrub.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { type AddRequest, ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import { LevelWanted } from "../../../services/membership/LevelLimit.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { Integrity } from "../../../services/replication/Integrity.ts"
import { IntegritySurvey } from "../../../services/replication/IntegritySurvey.ts"
import { SnapshotSaver } from "../../../services/replication/SnapshotSaver.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"
import { KeyExpiry } from "../../../services/store/KeyExpiry.ts"
import type { KvStore } from "../../../services/store/KvStore.ts"
import { Leases } from "../../../services/store/Leases.ts"
import { OtherHistory } from "../../../services/store/OtherHistory.ts"
import { Replica } from "../../../services/store/Replica.ts"
import { Watch } from "../../../services/store/Watch.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as AuditSurveyLive from "./AuditSurveyLive.ts"
import * as ClusterScrubLive from "./ClusterScrubLive.ts"
import * as EncryptionAdminFront from "./EncryptionAdminFront.ts"
import * as EncryptionSurveyLive from "./EncryptionSurveyLive.ts"
import * as KeyRetirementFront from "./KeyRetirementFront.ts"
import * as KvStoreFront from "./KvStoreFront.ts"
import * as MemberConnectionSocket from "./MemberConnectionSocket.ts"
import * as MemberKeyStatuses from "./MemberKeyStatuses.ts"
import * as OtherCopies from "./OtherCopies.ts"
import * as OwnRemoval from "./OwnRemoval.ts"
import * as ReplicaFront from "./ReplicaFront.ts"
import * as Routes from "./Routes.ts"

type Administration =
  | AccessAdmin
  | ClusterAdmin
  | EncryptionAdmin
  | Cutover
  | KeyRetirement
  | Purger
  | Rewriter
  | SnapshotSaver
type Front = Administration | AuditSurvey | ClusterScrub | EncryptionSurvey | IntegritySurvey
type Needs = Audit | Integrity | KeyExpiry | NodeConfig | NodeStatus | QuiescenceBarrier | Scrub

/**
 * Provides `AccessAdmin` on any member. Changes are forwarded to the leader. Reads are served by this node
 * (SPEC §9, §21). Proof: `test/e2e/Access.test.ts`.
 */
const makeAccessAdmin = Effect.gen(function* () {
  const admin = yield* AccessAdmin
  const { leader } = yield* Routes.make
  return AccessAdmin.of({
    ...admin,
    record: (use) => leader("AccessSeen", use, admin.record(use)),
    add: (grant) =>
      leader(grant.otherPrefixes ? "AccessAddSeveral" : "AccessAdd", grant, admin.add(grant)),
    change: (name, rights) => leader("AccessChange", { name, rights }, admin.change(name, rights)),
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
 * the logs of other members. Proof: `test/layers/server/forwarding/Forwarding.test.ts`,
 * `CutoverCluster.test.ts`.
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
 * Provides `ClusterAdmin` on any member. Changes are forwarded to the leader. During an election, a change
 * waits until there is a leader (SPEC §9, §13). The list of members comes from this node.
 * Proof: `test/layers/membership/ClusterAdmin.test.ts`.
 */
const makeClusterAdmin = Effect.gen(function* () {
  const admin = yield* ClusterAdmin
  const { leader } = yield* Routes.make
  const withStatuses = yield* MemberKeyStatuses.make
  const confirmIfOwn = yield* OwnRemoval.make
  return ClusterAdmin.of({
    members: admin.members,
    readMembers: admin.readMembers,
    add: (request) => leader("MemberAdd", payloadOf(request), admin.add(request)),
    promote: (nodeName) => leader("MemberPromote", { nodeName }, admin.promote(nodeName)),
    remove: (nodeName) =>
      confirmIfOwn(nodeName, leader("MemberRemove", { nodeName }, admin.remove(nodeName))),
    removeWith: (request) =>
      confirmIfOwn(
        request.nodeName,
        leader(
          "MemberRemove",
          request,
          admin.removeWith?.(request) ?? admin.remove(request.nodeName)
        )
      ),
    raiseLevel: Effect.flatMap(LevelWanted, (level) =>
      leader(
        level > Level.automatic ? "UpgradeToNewest" : "UpgradeFinish",
        undefined,
        withStatuses(admin.raiseLevel)
      )
    ),
    transferLeadership: (nodeName) =>
      leader("LeaderTransfer", { nodeName }, admin.transferLeadership(nodeName))
  })
})

const payloadOf = ({
  address,
  introduction,
  learner,
  nodeName
}: AddRequest): PayloadOf<"MemberAdd"> => {
  const payload = { nodeName, learner, address: Endpoint.format(address) }
  const pin = introduction?.pin
  return pin === undefined ? payload : { ...payload, introduced: { ...introduction!, pin } }
}

/**
 * Provides `Watch` on any member (SPEC §9, §22).
 *
 * Before a watch starts, this layer asks the leader to keep the history of changes. If an election is in
 * progress, the layer waits for a leader. Every watch is covered by a renewal, however short the watch is.
 * A key wait neither needs nor renews the history.
 * Proof: `test/contracts/Watch.ts`, `test/layers/store/HistoryKeeper.test.ts`,
 * `test/e2e/Watch.test.ts`.
 */
const makeWatch = Effect.gen(function* () {
  const replica = yield* Replica
  const watch = yield* Watch
  const { historyIdleMillis } = yield* NodeConfig
  const { here, leader } = yield* Routes.make
  const otherHistory = OtherCopies.historyOf(yield* OtherCopies.make)
  const caughtUp = here("Watch", replica.caughtUp)
  const keep: Watch["Service"]["keep"] = (options) => {
    const { bytes, isRenewed = false } = options
    return bytes === undefined
      ? leader("WatchKeep", { isRenewed }, watch.keep(options))
      : leader("WatchLimit", { bytes }, watch.keep(options))
  }

  /** The number of watchers on this node. */
  let watcherCount = 0
  const isWatched = Latch.makeUnsafe()
  const countWatcher = Effect.acquireRelease(
    Effect.sync(() => {
      watcherCount += 1
      isWatched.openUnsafe()
    }),
    () =>
      Effect.sync(() => {
        watcherCount -= 1
        if (watcherCount === 0) isWatched.closeUnsafe()
      })
  )
  const renewalMillis = History.renewalMillisOf(historyIdleMillis)
  const nowMillis = yield* MonotonicClock.now
  /** A watch that starts before this time is covered by the latest renewal. */
  let coveredUntilMillis = Number.NEGATIVE_INFINITY
  const renew = Effect.suspend(() => {
    coveredUntilMillis = nowMillis() + renewalMillis
    return keep({ isRenewed: true })
  }).pipe(
    Effect.onError(() =>
      Effect.sync(() => {
        coveredUntilMillis = Number.NEGATIVE_INFINITY
      })
    ),
    Effect.option
  )
  const renewWhenDue = Effect.gen(function* () {
    // A node without watchers sets no timer.
    yield* isWatched.await
    const coveredMillis = MonotonicClock.remainingMillis(coveredUntilMillis, nowMillis())
    // After a renewal that failed, no time is covered.
    yield* Effect.sleep(coveredMillis > 0 ? coveredMillis : renewalMillis)
    if (watcherCount > 0) yield* renew
  })
  yield* Periodic.forever("history renewal", renewWhenDue)
  return Watch.of({
    changes: (options) =>
      Stream.unwrap(
        Effect.gen(function* () {
          if (KeyWait.isAsked(options)) return yield* Effect.as(caughtUp, watch.changes(options))
          const { since } = yield* Effect.catchTag(keep({}), "HistoryBytesOutOfRange", Effect.die)
          // Catch up with the leader first. Otherwise a lagging node would report writes from before the
          // watch began.
          yield* caughtUp
          if (nowMillis() >= coveredUntilMillis) {
            // If the renewal has turned the history on again, this node must apply that entry too.
            if (Option.exists(yield* renew, (kept) => kept.since !== since)) yield* caughtUp
          }
          yield* countWatcher
          return Stream.provideService(watch.changes(options), OtherHistory, otherHistory)
        })
      ),
    keep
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

/** Connects the checks for damage to the other members, and starts those of the background (SPEC §26). */
const makeIntegritySurvey = Effect.gen(function* () {
  const { check, maintain } = yield* Integrity
  const connection = yield* MemberConnection
  yield* Effect.forkScoped(maintain)
  return IntegritySurvey.of({ check: Effect.provideService(check, MemberConnection, connection) })
})

/** Provides `Purger` on any member. Every call is forwarded to the leader (SPEC §27). */
const makePurger = Effect.gen(function* () {
  const { begin, finish, status } = yield* Purger
  const { leader } = yield* Routes.make
  return Purger.of({
    begin: (graceMillis, dueMillis) =>
      leader("PurgeBegin", { graceMillis, dueMillis }, begin(graceMillis, dueMillis)),
    status: leader("PurgeStatus", undefined, status),
    finish: (begunIndex) => leader("PurgeFinish", { begunIndex }, finish(begunIndex))
  })
})

/** Provides `Rewriter` on any member. The order is forwarded to the leader (SPEC §18). */
const makeRewriter = Effect.gen(function* () {
  const { begin, status } = yield* Rewriter
  const { leader } = yield* Routes.make
  return Rewriter.of({ begin: leader("RewriteByCopy", undefined, begin), status })
})

const administrationOver = Layer.mergeAll(
  Layer.effect(IntegritySurvey, makeIntegritySurvey),
  EncryptionAdminFront.layer,
  Layer.effect(Cutover, makeCutover),
  Layer.effect(ClusterAdmin, makeClusterAdmin),
  Layer.effect(AccessAdmin, makeAccessAdmin),
  Layer.effect(SnapshotSaver, makeSnapshotSaver),
  Layer.effect(Purger, makePurger),
  Layer.effect(Rewriter, makeRewriter),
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
  Layer.effectDiscard(KeyExpiry.use(({ run }) => Effect.forkScoped(run))),
  Layer.effect(Watch, makeWatch),
  Layer.effect(Leases, makeLeases)
)

/** Adds retries and forwarding to a node with the key-value store. */
export const layerOver: FrontOver<Store> = (connection) =>
  Layer.merge(replicaOver(connection), Layer.provide(storeOver, connection))

/** Like {@link layerOver}, and reaches the other members over sockets. */
export const layer = layerOver(MemberConnectionSocket.layer)
