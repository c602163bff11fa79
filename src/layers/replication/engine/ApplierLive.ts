/**
 * Loads the applied state, checks it against the log and the keystore, and creates the applier (SPEC §11,
 * §13, §17).
 *
 * The node must not start if it cannot unwrap a data key, or if the state belongs to another cluster. If the
 * state shows that the cutover has happened, the wrap flag must be set, so that new log entries are
 * encrypted. Otherwise the flag must stay unset.
 * Proof: `test/layers/node/joining/StartUpGuards.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SealedStateNotEnabled } from "../../../domain/encryption/Errors.ts"
import * as RequiredKey from "../../../domain/encryption/RequiredKey.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { Applier as DomainApplier } from "../../../domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as SealedStateCheck from "../../../domain/replication/apply/SealedStateCheck.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import * as CutoverDivergence from "../../../domain/replication/snapshot/CutoverDivergence.ts"
import {
  AppliedIndexOutsideLog,
  DirectoryOfAnotherCluster
} from "../../../domain/storage/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { WrapFlag } from "../../../services/encryption/WrapFlag.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { Applier } from "../../../services/replication/Applier.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { ReplayDoubts } from "../../../services/replication/ReplayDoubts.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { scanCondition } from "../../../services/storage/StateCondition.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { StateMachine } from "../../../services/store/StateMachine.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as StateRebuild from "./StateRebuild.ts"

const make = Effect.gen(function* () {
  const keystore = yield* Keystore
  const machine = yield* StateMachine
  const { groupId } = yield* Boot
  const store = yield* StateStore
  const log = yield* RaftLogStore
  const { counters } = yield* Telemetry
  const mark = yield* DamageMark
  const wrapFlag = yield* WrapFlag
  const sidecar = yield* Sidecar

  const state = yield* StateRebuild.around(load({}))

  const applier = new DomainApplier(
    {
      groupId,
      keys: keystore.get,
      machine,
      store,
      counters,
      logFormat: log.format,
      onCutOver: wrapFlag.set,
      doubts: yield* ReplayDoubts,
      checkRow: (table, row, reading) => {
        const isSound = RowCheck.isSound(table, row, reading)
        if (!isSound) mark.set("read")
        return isSound
      }
    },
    state
  )
  sidecar.follow(applier)
  return applier
})

/** A rebuild runs this effect a second time. `unwrapped` then holds the keys of the replaced state. */
const load = Effect.fnUntraced(function* (unwrapped: { sidecar?: SidecarState.SidecarState }) {
  const keystore = yield* Keystore
  const { clusterId, groupId } = yield* Boot
  const store = yield* StateStore
  const { nameCacheBytesMax } = yield* NodeConfig

  // First load only the head: the records that can be read without a data key. The head holds the wrapped
  // data keys, which may be needed to decrypt the rest: the clients' permissions and the names of stored
  // keys.
  const head = yield* loadOrCreateHead
  if (head.sidecar.clusterId !== clusterId) {
    return yield* new DirectoryOfAnotherCluster({
      expected: clusterId,
      found: head.sidecar.clusterId
    })
  }
  yield* guardAppliedIndex(head)
  yield* guardCutover(head)
  yield* guardSealing(head)
  const { keys } = head.sidecar
  if (keys.length > 0) yield* keystore.unwrap(keys)
  for (const keyId of SidecarState.retiredSince(unwrapped.sidecar ?? head.sidecar, head.sidecar))
    keystore.forget?.(keyId)
  unwrapped.sidecar = head.sidecar
  // Without this check, a state file with sealed names would be reported as damaged.
  const lost = keys.find(
    ({ id, purpose }) => purpose === "storage" && keystore.get(id) === undefined
  )
  if (lost !== undefined) return yield* RequiredKey.missing(lost.id, { groupId })
  yield* attempt(() => store.unlock(keystore.get, nameCacheBytesMax))
  const state = yield* Effect.fromResult(ReplicatedState.load(store.reader, groupId))
  invariant(state !== undefined, "the state exists once its head is stored")
  return state
})

/**
 * Loads the head of the state: the records that can be read without data keys. If no state was ever flushed
 * to disk, this effect creates an empty state. The node then fills that state by replaying the log.
 */
const loadOrCreateHead = Effect.gen(function* () {
  const { clusterId, groupId } = yield* Boot
  const store = yield* StateStore
  const stored = yield* Effect.fromResult(ReplicatedState.loadHead(store.reader, groupId))
  if (stored !== undefined) return stored
  const initial = ReplicatedState.initial({ groupId, clusterId })
  yield* attempt(() => store.transact((transaction) => initial.save(transaction, undefined)))
  return initial
})

/** SPEC §17: the applied index must be within `[first log index − 1, last log index]`. */
const guardAppliedIndex = Effect.fnUntraced(function* (state: ReplicatedState.Head) {
  const { reader } = yield* RaftLogStore
  const { index } = state.applied
  const firstIndex = reader.firstIndex()
  const lastIndex = reader.lastIndex()
  if (index < firstIndex - 1 || index > lastIndex) {
    return yield* new AppliedIndexOutsideLog({ appliedIndex: index, firstIndex, lastIndex })
  }
})

/** SPEC §17: the log's snapshot pointer and the state must agree on the cutover index. */
const guardCutover = Effect.fnUntraced(function* (state: ReplicatedState.Head) {
  const snapshot = (yield* RaftLogStore).snapshotPointer()
  const cutover = state.sidecar.raftEnvelopeCutoverIndex
  const sidecar = { cutover, applied: state.applied.index }
  const problem = CutoverDivergence.problemOf({ snapshot, sidecar })
  if (problem !== undefined) return yield* problem
})

/** SPEC §17: if the state says that encryption is off, the state must not contain encrypted data. */
const guardSealing = Effect.fnUntraced(function* (state: ReplicatedState.Head) {
  const store = yield* StateStore
  // The check walks the values. Without it, a read of an encrypted value still fails.
  if ((yield* scanCondition).walkRisk() === "proven" && store.names() === undefined) return
  const { unlessDamaged } = yield* DamageMark
  const isLastCopy = (yield* Rebuilds).obstacle() === "noPeers"
  const check = () => SealedStateCheck.problemOf(state, store.reader)
  const problem =
    state.sidecar.storageEnvelopeIndex === 0 && store.names() !== undefined
      ? new SealedStateNotEnabled({ found: "value", appliedIndex: state.applied.index })
      : yield* attempt(() => (isLastCopy ? unlessDamaged(check) : check()))
  if (problem !== undefined) return yield* problem
})

export const layer = Layer.effect(Applier, make)
