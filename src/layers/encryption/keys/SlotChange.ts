/**
 * Adds and removes the KEK slots of a cluster, on its leader (SPEC §18).
 *
 * A slot holds the public key that is derived from a KEK. When a slot is added or removed, every data key is
 * encrypted again (rewrapped) with the public key of each current slot. The KEKs themselves are not needed
 * for that. Guarantees:
 * - Every node can restart: before a removal, each member proves that it has the KEK of a remaining slot.
 * - Concurrent changes never lose a slot: each `Rewrap` entry carries the index of the previous rewrap.
 * - A removed KEK cannot unwrap the active data keys: both active keys are rotated after a removal.
 * - An attacker with a removed KEK and an old copy of the data cannot impersonate the cluster to clients:
 *   the cluster key is renewed too.
 *
 * The replicated state marks the exposed keys, so any leader completes a removal that was interrupted.
 * Proof: `test/layers/encryption/keys/SlotChange.test.ts`, `test/e2e/RotateKek.test.ts`,
 * `test/security/OldBackup.test.ts`.
 */

import * as Effect from "effect/Effect"
import { SlotNeeded } from "../../../domain/encryption/capability/Errors.ts"
import * as Verdict from "../../../domain/encryption/capability/Verdict.ts"
import type { KeyPurpose } from "../../../domain/encryption/DataKey.ts"
import { EncryptionNotBootstrapped, SlotRefused } from "../../../domain/encryption/Errors.ts"
import * as KeySlot from "../../../domain/encryption/KeySlot.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import * as ZeroSlot from "../../../domain/encryption/ZeroSlot.ts"
import type { KeyId, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as ClusterKeyId from "../../../domain/membership/members/ClusterKeyId.ts"
import * as Unfinished from "../../../domain/replication/engine/Unfinished.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import { CapabilityGate } from "../../../services/encryption/CapabilityGate.ts"
import { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import type { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { AdminLock, type Turn } from "../../../services/membership/AdminLock.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import type { KeySealing } from "../../../services/storage/NodeIdentity.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"
import * as LevelUpgrade from "../../membership/LevelUpgrade.ts"
import * as NodeKeyWait from "../../membership/NodeKeyWait.ts"
import * as PartlyDone from "../../membership/PartlyDone.ts"
import * as Rewrap from "../../membership/Rewrap.ts"
import type * as DekRotation from "./DekRotation.ts"

/** The pause after a look at an exposed key that another node or request may be replacing. */
const pauseMillis = 100
/** How long the leader waits after it has failed to complete a removal. */
const retryMillis = 10_000

type Methods = Pick<EncryptionAdmin["Service"], "addSlot" | "removeSlots">
type Slots = ReadonlyArray<KeySlot.KeySlot>

interface Options {
  /** Seals the node key. In-memory nodes have none, and keep their node keys when a KEK is removed. */
  readonly sealing: KeySealing | undefined
}

export const make = Effect.fnUntraced(function* (
  rotation: Effect.Success<typeof DekRotation.make>,
  options: Options
) {
  const applied = yield* AppliedState
  const { slots } = yield* Keystore
  const sidecar = yield* Sidecar
  const turns = yield* AdminLock
  const leading = yield* LeadingTerm.make
  const raiseLevel = yield* LevelUpgrade.make
  const keyWait = yield* NodeKeyWait.make
  const requireStarts = yield* makeRequireStarts(options, keyWait)
  const rewrap = yield* Rewrap.make
  const sealIfAlone = yield* makeSealIfAlone(options)
  const engine = yield* RaftEngine
  const exposure = yield* makeExposure(rotation)
  const finish = Effect.andThen(sealIfAlone, exposure.end)

  const currentSlots = Effect.gen(function* () {
    const [first] = sidecar.state().keys
    if (first === undefined) return yield* new EncryptionNotBootstrapped({})
    return slots?.of(first.wrapped).slots ?? []
  })
  /**
   * Runs `change` while holding the `AdminLock` lock. The lock keeps a member from joining with a
   * KEK that is about to be removed.
   */
  const inTurn = <A, E, R>(change: (turn: Turn, term: Term) => Effect.Effect<A, E, R>) =>
    Effect.acquireUseRelease(
      turns.take("encryption"),
      // A leader that is cut off must not answer from its own state, which may be outdated.
      (turn) => Effect.flatMap(Effect.tap(leading, engine.readIndex), (term) => change(turn, term)),
      ({ end }) => Effect.sync(end)
    )
  const addSlot: Methods["addSlot"] = Effect.fnUntraced(function* (slot) {
    yield* Effect.fromResult(ZeroSlot.check(slot))
    yield* leading
    const add = inTurn((turn, term) =>
      Effect.gen(function* () {
        const before = yield* currentSlots
        const problem = problemOf(before, slot, slots !== undefined)
        if (problem !== undefined) return yield* problem
        const wasAlreadyThere = before.some(({ name }) => name === slot.name)
        if (!wasAlreadyThere) yield* rewrap({ turn, term }, (current) => [...current, slot])
        yield* sealIfAlone
        return { index: sidecar.state().rewrappedIndex, wasAlreadyThere }
      })
    )
    if (applied.members.level >= Level.kekSlots) return yield* add
    yield* raiseLevel(Level.kekSlots)
    return yield* PartlyDone.after("the level was raised", add)
  })

  const removeSlots: Methods["removeSlots"] = Effect.fnUntraced(function* (names) {
    yield* leading
    return yield* inTurn((turn, term) =>
      Effect.gen(function* () {
        const before = yield* currentSlots
        const isKept = ({ name }: KeySlot.KeySlot) => !names.includes(name)
        const remaining = before.filter(isKept)
        const removedNames = before.filter((slot) => !isKept(slot)).map(({ name }) => name)
        const complete = Effect.map(finish, (fingerprint) => ({
          index: sidecar.state().rewrappedIndex,
          removed: removedNames,
          ...(fingerprint && { fingerprint })
        }))
        if (removedNames.length === 0) return yield* complete
        if (!remaining.some(({ kind }) => kind === "node")) {
          return yield* new SlotRefused({ slotName: removedNames[0]!, reason: "lastSlot" })
        }
        yield* sealIfAlone
        yield* requireStarts(remaining)
        yield* rewrap({ turn, term }, (current) => current.filter(isKept))
        return yield* PartlyDone.after("the slots were removed", complete)
      })
    )
  }, keyWait.after)

  const resume = Effect.catch(
    inTurn(() => finish),
    (failure) =>
      FailureMeaning.isTemporary(failure)
        ? Effect.void
        : Effect.andThen(
            Effect.logWarning(`could not replace the exposed keys: ${failure.message}`),
            Effect.sleep(retryMillis)
          )
  )
  // Only an applied entry or snapshot exposes a key.
  const resumeIfNeeded = Effect.suspend(() => {
    if (!exposure.isPresent())
      return engine.appliedBeyond(applied.position.index, "membersOrSidecar")
    const pause = Effect.sleep(pauseMillis)
    return engine.intake()._tag === "Open" ? Effect.andThen(resume, pause) : pause
  })
  yield* Periodic.forever("key replacement", resumeIfNeeded)
  return { addSlot, removeSlots } satisfies Methods
})

/**
 * Seals the node key of a sole member for the current KEKs. A node without a peer port runs no
 * `NodeKeyChange`, but its directory may hold a sealed key, which it needs at the next start.
 */
const makeSealIfAlone = Effect.fnUntraced(function* ({ sealing }: Options) {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  return Effect.suspend(() => {
    const { clusterId, keys } = sidecar.state()
    const { wrapped } = keys[0]!
    if (sealing === undefined || applied.members.byId.size > 1 || sealing.isSealedFor(wrapped))
      return Effect.void
    // No peer expects an older key.
    sealing.knownBy(sealing.newestPin())
    return Effect.catch(sealing.seal(clusterId, wrapped), ({ message }) =>
      Effect.logWarning(`could not seal this node's key: ${message}`)
    )
  })
})

/** Finds and replaces the keys that are in use although a removed KEK has wrapped them. */
const makeExposure = Effect.fnUntraced(function* ({
  rotateDek
}: Effect.Success<typeof DekRotation.make>) {
  const applied = yield* AppliedState
  const { slots } = yield* Keystore
  const sidecar = yield* Sidecar
  const cluster = yield* ClusterKey
  const coordinator = yield* Coordinator
  const leading = yield* LeadingTerm.make
  /** Returns true if this data key was once wrapped for a KEK that has since been removed. */
  const isExposed = (keyId: KeyId): boolean => {
    const key = SidecarState.keyOf(sidecar.state(), keyId)
    return key !== undefined && slots?.of(key.wrapped).isExposed === true
  }
  const rotateIfExposed = Effect.fnUntraced(function* (purpose: KeyPurpose) {
    const replaces = sidecar.state().active[purpose]
    if (isExposed(replaces)) yield* rotateDek({ purpose, replaces })
  })
  /**
   * Renews the cluster key if it is derived from a data key that a removed KEK once wrapped. Anyone who still
   * has that KEK could compute such a cluster key. The new cluster key is derived from the active storage
   * key. Clients that use the old cluster key are still served. Returns the current fingerprint.
   */
  const renewClusterKey = Effect.gen(function* () {
    const clusterKeyId = ClusterKeyId.clusterKeyIdOf(applied.members, sidecar.state())
    if (clusterKeyId !== undefined && isExposed(clusterKeyId)) {
      const term = yield* leading
      const keyId = sidecar.state().active.storage
      yield* coordinator.changeAccess({ _tag: "RenewClusterKey", keyId }, { term })
    }
    const key = cluster.current()
    return key && NodeKey.pinOf(key)
  })
  const isPresent = (): boolean =>
    Unfinished.keyReplacementOf({ members: applied.members, sidecar: sidecar.state() }).length > 0
  const end = Effect.gen(function* () {
    yield* rotateIfExposed("storage")
    const fingerprint = yield* renewClusterKey
    // Rotate the raft key last. After that rotation, this node cannot seal entries until it has registered as
    // a writer of the new key.
    yield* rotateIfExposed("raft")
    return fingerprint
  })
  return { isPresent, end }
})

const problemOf = (
  before: Slots,
  slot: KeySlot.KeySlot,
  hasSlots: boolean
): SlotRefused | undefined => {
  const refuse = (slotName: string, reason: SlotRefused["reason"]) =>
    new SlotRefused({ slotName, reason })
  if (!hasSlots) return refuse(slot.name, "unsupported")
  const sameName = before.find(({ name }) => name === slot.name)
  const sameKey = before.find(({ publicKey }) => publicKey === slot.publicKey)
  if (sameName !== undefined && sameName !== sameKey) return refuse(slot.name, "nameTaken")
  if (sameKey !== undefined)
    return sameName === undefined ? refuse(sameKey.name, "keyTaken") : undefined
  if (before.length >= KeySlot.countMax) return refuse(slot.name, "tooMany")
  return KeySlot.isUsable(slot.publicKey) ? undefined : refuse(slot.name, "unusable")
}

/**
 * Checks that every member could restart after a removal. First waits for any new node keys to be recorded.
 * Then fails unless every member, including this node, can load the KEK of a remaining slot.
 */
const makeRequireStarts = Effect.fnUntraced(function* (
  { sealing }: Options,
  keyWait: NodeKeyWait.NodeKeyWait
) {
  const gate = yield* CapabilityGate
  const keystore = yield* Keystore
  const sidecar = yield* Sidecar
  const { nodeName: self } = yield* Boot
  return Effect.fnUntraced(function* (remaining: Slots) {
    yield* keyWait.requireEnded
    const { clusterId, keys } = sidecar.state()
    if (sealing?.isSealedFor(keys[0]!.wrapped) === false) {
      return yield* NodeKeyWait.refusalFor([{ nodeName: self }])
    }
    invariant(keystore.slots !== undefined, "the keystore supports slots")
    const probe = keystore.slots.probe(clusterId, new Set(keys.map(({ id }) => id)), remaining)
    const failures = Verdict.refused(yield* gate.surveyOf([probe]))
    // Ignore `ProofWrong` if this node failed the check itself, because this node then cannot verify the
    // other members' proofs.
    const canVerify = failures.every(({ nodeName }) => nodeName !== self)
    const nodes = failures.filter(({ reason }) => canVerify || reason._tag !== "ProofWrong")
    if (nodes.length > 0) return yield* new SlotNeeded({ nodes })
  })
})
