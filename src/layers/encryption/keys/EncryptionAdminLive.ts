/**
 * Turns on the sealing of new values (the storage envelope, phase 0 → 1), and reports this node's encryption
 * status (SPEC §2, §4).
 *
 * Only the leader accepts the request, and all steps must run in the same Raft term. A cluster never gets two
 * sets of data keys, even with two callers: the state machine rejects a second attempt to create the first
 * keys.
 * Proof: `test/layers/encryption/keys/EncryptionAdmin.test.ts`, `EncryptionAdminLeader.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Command from "../../../domain/encryption/Command.ts"
import type * as CutoverTimings from "../../../domain/encryption/cutover/CutoverTimings.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../domain/encryption/WriterRegistry.ts"
import type { KeyId, MemberId, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { Members } from "../../../domain/membership/members/Members.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import type { StateReader } from "../../../domain/storage/StateTransaction.ts"
import { CapabilityGate } from "../../../services/encryption/CapabilityGate.ts"
import { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import { Cutover } from "../../../services/encryption/Cutover.ts"
import {
  EncryptionAdmin,
  type EncryptionStatus
} from "../../../services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { Rewriter } from "../../../services/encryption/Rewriter.ts"
import { WrapFlag } from "../../../services/encryption/WrapFlag.ts"
import { AdminLock, type Turn } from "../../../services/membership/AdminLock.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { type KeySealing, NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"
import * as NodeKeyWait from "../../membership/NodeKeyWait.ts"
import * as DekRotation from "./DekRotation.ts"
import * as SlotChange from "./SlotChange.ts"

/** The maximum number of retries after a concurrent key rotation. */
const staleTimesMax = 8

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const keystore = yield* Keystore
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const gate = yield* CapabilityGate
  const sealing = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))?.sealing
  const scope = yield* Effect.scope
  const status = yield* makeStatus(sealing)
  const leading = yield* LeadingTerm.make
  const rotation = yield* DekRotation.make
  const turns = yield* AdminLock
  const keyWait = yield* NodeKeyWait.make

  /**
   * Generates the first two data keys and proposes them. If another caller's proposal is applied first, the
   * cluster uses that caller's keys instead.
   */
  const bootstrap = Effect.fnUntraced(function* (term: Term, turn: Turn) {
    const { clusterId, keys } = sidecar.state()
    const takenIds = new Set<KeyId>(keys.map(({ id }) => id))
    const storage = yield* keystore.draw({ purpose: "storage", clusterId, taken: takenIds })
    takenIds.add(storage.keyId)
    const raft = yield* keystore.draw({ purpose: "raft", clusterId, taken: takenIds })
    const writers = [...applied.members.byId.values()].map(({ incarnation, nodeName }) => ({
      nodeName,
      incarnation
    }))
    const body = Command.encode({ _tag: "Bootstrap", storage, raft, writers })
    yield* coordinator.administer(body, { term, keep: turn.keep })
  })

  /** Proposes the command. If a concurrent rotation replaces the storage key, retries with the new key. */
  const propose = (term: Term, turn: Turn) =>
    Effect.suspend(() => {
      const storageKeyId = sidecar.state().active.storage
      const body = Command.encode({ _tag: "EnableStorageEnvelope", storageKeyId })
      return coordinator.administer(body, { term, keep: turn.keep })
    }).pipe(Effect.repeat({ while: ({ _tag }) => _tag === "Stale", times: staleTimesMax }))

  /**
   * Enables the storage envelope within a single Raft term. In a later term, another leader could have added
   * a member that `CapabilityGate` has not checked.
   */
  const enableInTurn = Effect.fnUntraced(function* (turn: Turn) {
    const term = yield* leading
    const before = sidecar.state().storageEnvelopeIndex
    if (before !== 0) return { index: before, wasAlreadyActive: true }
    yield* gate.check
    yield* gate.checkSources
    if (sidecar.state().keys.length === 0) yield* bootstrap(term, turn)
    const outcome = yield* propose(term, turn)
    const index = sidecar.state().storageEnvelopeIndex
    invariant(index !== 0, `the storage envelope is enabled (outcome: ${outcome._tag})`)
    return { index, wasAlreadyActive: outcome._tag === "AlreadyActive" }
  })
  return EncryptionAdmin.of({
    ...rotation,
    ...(yield* SlotChange.make(rotation, { sealing })),
    // Check leadership before taking the `AdminLock` lock, so that a follower fails with `NotLeader`
    // instead of reporting that the lock is busy.
    enableStorageEnvelope: Effect.andThen(
      leading,
      Effect.acquireUseRelease(turns.take("encryption"), enableInTurn, ({ end }) =>
        Effect.sync(end)
      )
    ).pipe(keyWait.after),
    status,
    readStatus: Effect.suspend(() =>
      scope.state._tag === "Closed"
        ? Effect.fail(new NotLeader({ leader: undefined, detail: "the node was closed" }))
        : Effect.sync(status)
    )
  })
})

const makeStatus = Effect.fnUntraced(function* (sealing: KeySealing | undefined) {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const barrier = yield* QuiescenceBarrier
  const cutover = yield* Cutover
  const keystore = yield* Keystore
  const opening = yield* Boot
  const wrapFlag = yield* WrapFlag
  const resealing = yield* Rewriter
  const slots = yield* makeSlots(sealing)
  const isKeyChangePending = yield* makeIsKeyChangePending(sealing)
  const clusterKey = yield* ClusterKey
  const scope = yield* Effect.scope
  const { incarnation, memberId, nodeName } = opening
  /** The fields that read the stores are omitted once the node has closed. */
  const stored = () =>
    scope.state._tag === "Closed"
      ? {}
      : { rewrite: resealing.status(), isKeyChangePending: isKeyChangePending() || undefined }
  const fingerprint = () => {
    const key = clusterKey.current()
    return key && NodeKey.pinOf(key)
  }
  return (): EncryptionStatus => {
    const { position } = applied
    const state = sidecar.state()
    const registry = sidecar.registry()
    const { active } = state
    const writerId = WriterRegistry.writerIdOf(registry, opening)
    const row = writerId && WriterRegistry.rowOf(registry, { keyId: active.raft, writerId })
    return {
      nodeName,
      memberId,
      incarnation,
      appliedIndex: position.index,
      phase: SidecarState.phase(state),
      hasKek: keystore.hasKek,
      keys: state.keys.map(({ createdIndex, id, purpose, wrapped }) => {
        const isActive = active[purpose] === id
        const sealCount = isActive ? applied.seals?.[purpose] : undefined
        const ageEntries = position.index - createdIndex
        const isExposed = slots.isExposed(wrapped)
        const isFingerprintOnly = createdIndex < (applied.rotation?.finishedIndex ?? 0) || undefined
        const row = { id, purpose, isActive, createdIndex, ageEntries }
        return {
          ...row,
          ...definedFields({
            sealCount,
            isExposed,
            isFingerprintOnly,
            createdMillis: applied.keyDates?.get(id)
          })
        }
      }),
      storageEnvelopeIndex: state.storageEnvelopeIndex,
      cutoverIndex: state.raftEnvelopeCutoverIndex,
      isBarrierClosed: barrier.state().isClosed,
      isWrapFlagSet: wrapFlag.isSet(),
      ...definedFields({
        barrierClosedMillis: barrier.closedMillis(),
        writerId,
        localEpoch: opening.currentEpoch(active.raft),
        registeredEpoch: row?.lastEpoch,
        lastCutover: lastCutoverOf(cutover.timings()),
        ...stored(),
        rotation: applied.rotation,
        kek: slots.status(),
        fingerprint: fingerprint()
      })
    }
  }
})

/** More rows than the table of members can have, which also holds the clients' grants. */
const memberRowsMax = 65_536

/** Whether the other members still know this node by its previous key. */
const isPinPending = ({ byId }: Members, self: MemberId, sealing: KeySealing): boolean => {
  const pin = byId.get(self)?.pin
  return byId.size > 1 && pin !== undefined && pin !== sealing.newestPin()
}

/**
 * Reports whether this member's part of a key change is unfinished. The pins must be durable, because a
 * member that restarts with pins from before the previous change recognises no peer.
 */
const makeIsKeyChangePending = Effect.fnUntraced(function* (sealing: KeySealing | undefined) {
  if (sealing === undefined) return () => false
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const store = yield* StateStore
  const { memberId } = yield* Boot
  const rowsOf = (reader: StateReader) =>
    Buffer.concat(reader.range("members", { limit: memberRowsMax }).map(({ value }) => value))
  let durableMembers: Members | undefined
  return (): boolean => {
    const { members } = applied
    const isSealing =
      members.level >= Level.sealedNodeKeys && sidecar.state().storageEnvelopeIndex !== 0
    if (!isSealing || members.byId.size <= 1) return false
    if (members !== durableMembers && rowsOf(store.durable).equals(rowsOf(store.reader))) {
      durableMembers = members
    }
    if (members !== durableMembers || isPinPending(members, memberId, sealing)) return true
    return sealing.isPlaintext?.() === true
  }
})

/** Reports which KEKs can unwrap the data keys, as far as the keystore knows. */
const makeSlots = Effect.fnUntraced(function* (sealing: KeySealing | undefined) {
  const engine = yield* RaftEngine
  const { slots } = yield* Keystore
  const sidecar = yield* Sidecar
  const applied = yield* AppliedState
  const { memberId } = yield* Boot
  /** Until the member list has the new node key, peers accept a key that a removed KEK can decrypt. */
  const isOldKeyAccepted = (): boolean =>
    sealing !== undefined && isPinPending(applied.members, memberId, sealing)
  return {
    isExposed: (wrapped: Uint8Array): true | undefined =>
      slots?.of(wrapped).isExposed === true ? true : undefined,
    status: (): EncryptionStatus["kek"] => {
      const { keys, rewrappedIndex: index } = sidecar.state()
      const [first] = keys
      if (slots === undefined || first === undefined) return undefined
      const own = slots.own(first.wrapped)?.name
      // The KEKs protect this node's private key as well as the data keys. So a change of KEKs is complete
      // only after the private key has been encrypted again for the current KEKs.
      const isOwnKeyPast = sealing?.isSealedFor(first.wrapped) ?? true
      const isPast =
        engine.status().firstIndex > index && isOwnKeyPast && (index === 0 || !isOldKeyAccepted())
      return { slots: slots.of(first.wrapped).slots, index, isPast, ...definedFields({ own }) }
    }
  }
})

/** Omits the fields whose value is `undefined`. */
const definedFields = <Fields extends object>(fields: Fields) =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as {
    readonly [Name in keyof Fields]?: Exclude<Fields[Name], undefined>
  }

const lastCutoverOf = (
  timings: CutoverTimings.CutoverTimings | undefined
): EncryptionStatus["lastCutover"] => {
  if (timings === undefined) return undefined
  const { ended, stepMillis, term } = timings
  return { term, stepMillis, ...(ended === undefined ? {} : { ended }) }
}

export const layer = Layer.effect(EncryptionAdmin, make)
