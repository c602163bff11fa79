/**
 * Grants, changes and revokes client access, on the leader (SPEC §21).
 *
 * Proof: `test/layers/membership/AccessAdmin.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { DekUnknown } from "../../domain/encryption/Errors.ts"
import * as SidecarState from "../../domain/encryption/SidecarState.ts"
import type { Pin } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import {
  type AccessOutcome,
  grantOf,
  type Rights,
  rightsOf,
  usesKeys
} from "../../domain/membership/grants/Access.ts"
import { AccessRefused } from "../../domain/membership/grants/Errors.ts"
import * as UsedClusterKeys from "../../domain/membership/grants/UsedClusterKeys.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import { clusterKeyIdOf } from "../../domain/membership/members/ClusterKeyId.ts"
import { levelOf } from "../../domain/membership/members/Members.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import type { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { ClusterKey } from "../../services/encryption/ClusterKey.ts"
import { AccessAdmin, type KeyUse } from "../../services/membership/AccessAdmin.ts"
import type { AdminLock } from "../../services/membership/AdminLock.ts"
import type { Boot } from "../../services/node/Boot.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import type { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import * as DeletedPast from "./DeletedPast.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as LevelUpgrade from "./LevelUpgrade.ts"
import * as RevokedClientCleanup from "./RevokedClientCleanup.ts"

const refusals = {
  KeyUnknown: "noKeys",
  NameTaken: "nameTaken",
  NameUnknown: "nameUnknown",
  Refused: "levelTooLow",
  TooLarge: "prefixesTooLong",
  TooMany: "tooMany"
} as const

/** Returns whether the change had already been made. Fails if the state machine refused the change. */
const wasAlreadySo = ({ _tag }: AccessOutcome): Effect.Effect<boolean, AccessRefused> =>
  _tag === "Applied" || _tag === "AlreadySo"
    ? Effect.succeed(_tag === "AlreadySo")
    : Effect.fail(new AccessRefused({ reason: refusals[_tag] }))

const hasUselessPrefix = ({ otherPrefixes, prefix, role }: Rights): boolean =>
  (prefix.length > 0 || otherPrefixes !== undefined) && !usesKeys(role)

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const cluster = yield* ClusterKey
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const leadingTerm = yield* LeadingTerm.make
  const raiseLevel = yield* LevelUpgrade.make
  const seenKeys = yield* makeSeenKeys
  const remains = yield* RevokedClientCleanup.make
  const proposeGrant = yield* DeletedPast.make
  const { keepHistoryBytes } = yield* NodeConfig
  /** Only the operator closes the way back to release 2.0.0. A new leader may not have applied the rise. */
  const requireLevel = Effect.gen(function* () {
    if (applied.members.level < Level.severalPrefixes) yield* engine.readIndex
    if (applied.members.level < Level.severalPrefixes)
      return yield* new AccessRefused({ reason: "needsLevel" })
  })
  return AccessAdmin.of({
    ...seenKeys,
    current: () => applied.members.access,
    isClosed: () => applied.members.isClosed,
    confirmed: Effect.asVoid(engine.readIndex),
    add: Effect.fnUntraced(function* (grant) {
      yield* leadingTerm
      if (cluster.current() === undefined) return yield* new AccessRefused({ reason: "noKeys" })
      if (hasUselessPrefix(grant)) return yield* new AccessRefused({ reason: "prefixUseless" })
      if (grant.otherPrefixes !== undefined) yield* requireLevel
      const requiredLevel = levelOf(grant)
      if (applied.members.level < requiredLevel) yield* raiseLevel(requiredLevel)
      const outcome = yield* proposeGrant(grant, yield* leadingTerm)
      const wasAlready = yield* wasAlreadySo(outcome)
      // Read the cluster key after the grant is applied, because the key may have been renewed meanwhile.
      const key = cluster.current()
      invariant(key !== undefined, "a cluster with data keys also has a cluster key")
      return { fingerprint: NodeKey.pinOf(key), wasAlready }
    }),
    change: Effect.fnUntraced(function* (name, rights) {
      const term = yield* leadingTerm
      if (hasUselessPrefix(rights)) return yield* new AccessRefused({ reason: "prefixUseless" })
      yield* requireLevel
      const outcome = yield* coordinator.changeAccess(
        { _tag: "ChangeAccess", name, rights, hidesPast: keepHistoryBytes === 0 },
        { term }
      )
      const wasAlready = yield* wasAlreadySo(outcome)
      invariant(outcome.before !== undefined, "a successful change reports the earlier rights")
      return { before: rightsOf(outcome.before), wasAlready }
    }),
    renewKey: Effect.fnUntraced(function* (keyId) {
      yield* leadingTerm
      const dekUnknown = new DekUnknown({ purpose: "storage", keyId })
      const dek = SidecarState.keyOf(sidecar.state(), keyId)
      if (dek?.purpose !== "storage") return yield* dekUnknown
      if (applied.members.level < Level.clusterKeyRenewal)
        yield* raiseLevel(Level.clusterKeyRenewal)
      const term = yield* leadingTerm
      // A late request can name a key that a removed member holds. The active key is never older.
      const { storage } = sidecar.state().active
      yield* coordinator.changeAccess({ _tag: "RenewClusterKey", keyId: storage }, { term })
      const key = cluster.current()
      return key === undefined ? yield* dekUnknown : NodeKey.pinOf(key)
    }),
    remove: Effect.fnUntraced(function* (name) {
      const term = yield* leadingTerm
      const pin = applied.members.access.get(name)?.pin
      const leases = pin && (yield* remains.leasedBy(pin))
      const outcome = yield* coordinator.changeAccess({ _tag: "RevokeAccess", name }, { term })
      // Count the clients that remain. If the cluster's level is below `Level.clientGrants`, the count is 0.
      const clientCount = applied.members.access.size
      if (pin !== undefined) yield* remains.endSessions(pin)
      const { isClosed } = applied.members
      return { wasAlready: outcome._tag !== "Applied", clientCount, isClosed, ...leases }
    }),
    open: Effect.gen(function* () {
      const term = yield* leadingTerm
      // A leader that is cut off must not answer from its own state, which may be outdated.
      yield* engine.readIndex
      const { access, isClosed } = applied.members
      if (access.size > 0) return yield* new AccessRefused({ reason: "clientsLeft" })
      if (!isClosed) return { wasAlready: true }
      const outcome = yield* coordinator.changeAccess({ _tag: "OpenAccess" }, { term })
      if (outcome._tag === "Refused") return yield* new AccessRefused({ reason: "clientsLeft" })
      return { wasAlready: outcome._tag !== "Applied" }
    })
  })
})

/** A client's connection to this node. */
interface Visit {
  readonly pin: Pin
  readonly hostName: string
  readonly isOpen: () => boolean
}

/** Tracks which cluster key each client uses (`UsedClusterKeys`). */
const makeSeenKeys = Effect.gen(function* () {
  const applied = yield* AppliedState
  const cluster = yield* ClusterKey
  const coordinator = yield* Coordinator
  const sidecar = yield* Sidecar
  const clock = yield* Clock.Clock
  const leadingTerm = yield* LeadingTerm.make
  const uses = new Map<string, KeyUse>()
  const nameOf = ({ keyId, pin }: KeyUse) => `${pin} ${keyId}`
  const today = () => UsedClusterKeys.dayOf(clock.currentTimeMillisUnsafe())
  /**
   * Whether a log entry is needed to record that this client uses this cluster key. No entry is needed if
   * that fact is already recorded, or if the entry would be rejected (for example, the client or the DEK is
   * gone).
   */
  const needsRecording = ({ keyId, pin }: KeyUse): boolean => {
    const { access, level } = applied.members
    const current = clusterKeyIdOf(applied.members, sidecar.state())
    const grant = grantOf(access, pin)
    if (level < Level.fingerprintTracking || current === undefined || grant === undefined)
      return false
    const isGone = SidecarState.keyOf(sidecar.state(), keyId) === undefined
    if (isGone && keyId !== UsedClusterKeys.certificate) return false
    return UsedClusterKeys.withUse(grant.seen, { keyId, day: today() }, current) !== grant.seen
  }
  const note = ({ hostName, pin }: Omit<Visit, "isOpen">): void => {
    const keyId = cluster.keyIdOf(hostName)
    // The TLS server name identifies the cluster key that the client expects. Record nothing if this node
    // does not know that key. An unknown key belongs to another cluster, or is derived from a DEK that this
    // node has not received yet.
    if (keyId === undefined && NodeKey.isHostName(hostName)) return
    const use = { pin, keyId: keyId ?? UsedClusterKeys.certificate }
    if (needsRecording(use)) uses.set(nameOf(use), use)
  }
  const visits = new Set<Visit>()
  const openVisits = (): ReadonlyArray<Visit> => {
    for (const visit of visits) if (!visit.isOpen()) visits.delete(visit)
    return [...visits]
  }
  return {
    fingerprint: () => {
      const key = cluster.current()
      return key && NodeKey.pinOf(key)
    },
    fileOf: ({ seen }) => {
      const { clusterKeyId, level } = applied.members
      const current = clusterKeyIdOf(applied.members, sidecar.state())
      // If the cluster key was never renewed, every access file has the current fingerprint.
      if (current === undefined || (clusterKeyId === 0 && level < Level.fingerprintTracking))
        return "current"
      return UsedClusterKeys.fileStateOf(seen, { current, today: today() })
    },
    saw: (pin, hostName, isOpen) => {
      note({ pin, hostName })
      if (isOpen !== undefined) visits.add({ pin, hostName, isOpen })
    },
    usersOf: (keyId) => {
      const connected = openVisits().filter(({ hostName }) => cluster.keyIdOf(hostName) === keyId)
      const noted = [...uses.values()].filter((use) => use.keyId === keyId)
      return [...new Set([...connected, ...noted].map(({ pin }) => pin))]
    },
    unrecorded: () => {
      // Several programs may share an access file. When one of them switches to a new key, the record drops
      // the old key, although the others may still be connected with it.
      for (const visit of openVisits()) note(visit)
      for (const [name, use] of uses) if (!needsRecording(use)) uses.delete(name)
      return [...uses.values()]
    },
    recorded: (use) => {
      uses.delete(nameOf(use))
    },
    record: Effect.fnUntraced(function* (use) {
      const term = yield* leadingTerm
      if (!needsRecording(use)) return
      yield* coordinator.changeAccess({ _tag: "ClusterKeySeen", ...use, day: today() }, { term })
    })
  } satisfies Partial<AccessAdmin["Service"]>
})

export const layer: Layer.Layer<
  AccessAdmin,
  never,
  | AdminLock
  | AppliedState
  | CapabilityGate
  | ClusterKey
  | Coordinator
  | Boot
  | NodeConfig
  | RaftEngine
  | Sidecar
  | StateStore
> = Layer.effect(AccessAdmin, make)
