/**
 * What the success of each administrative operation claims, in terms of the disks. This file's test fails
 * if an operation that changes something has no row here.
 */

import * as Access from "../../../src/domain/membership/grants/Access.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Invitation from "../../../src/domain/replication/peer/Invitation.ts"
import type * as Operations from "../../../src/domain/server/api/Operations.ts"
import { hasPlaintext, type SimulatedDisk } from "../SimulatedDisk.ts"
import type { World } from "../World.ts"
import {
  clusterKeyOf,
  fingerprintOf,
  keysInUse,
  memberOf,
  namesOf,
  type State,
  slotsOf,
  usesExposedKey,
  votersOf
} from "./ClusterHistory.ts"

/** A request that has just succeeded. */
export interface Success<T extends Operations.Tag> {
  readonly payload: Operations.PayloadOf<T>
  readonly result: Operations.SuccessOf<T>
  /** The state of the cluster when the request arrived. */
  readonly initial: State
  /** Whether the node has run, or has led the newest term, at any moment since the request arrived. */
  readonly hasRun: (name: string) => boolean
  readonly hasLed: (name: string) => boolean
  readonly world: World
}

export interface Claim<T extends Operations.Tag> {
  /** Must be true of at least one state between the request and its reply. */
  readonly holds: (state: State, success: Success<T>) => boolean
  /** The part of the state that a refusal with "nothing was done" leaves as it was. */
  readonly touches?: (state: State, payload: Operations.PayloadOf<T>) => unknown
  /** The other operations that change that part too. */
  readonly rivals?: ReadonlyArray<Operations.Tag>
}

/** Whether the files hold nothing that a scrub removes, if it began in the state `initial`. */
export function isScrubbed(disk: SimulatedDisk, initial: State): boolean {
  const states = [disk.state, ...disk.oldStates]
  const hasValues =
    (initial.resealing?.clearUntil ?? 0) !== 0 &&
    states.some((state) => disk.heldPlaintext.has(state))
  const hasNames =
    initial.members.level >= Level.sealedNames &&
    !disk.state.isLost &&
    disk.state.sealedTables.names.size === 0
  return !hasValues && !hasNames && ![...disk.entries.values()].some(hasPlaintext)
}

/** Whether the files hold no plaintext that the level of `initial` can encrypt. */
export const isClean = (disk: SimulatedDisk, initial: State): boolean =>
  isScrubbed(disk, initial) &&
  ![disk.state, ...disk.oldStates].some((state) => disk.heldPlaintext.has(state)) &&
  (initial.members.level < Level.sealedNodeKeys || !disk.nodeKey!.includes("PRIVATE KEY"))

const hasSlot = (state: State, name: string) => slotsOf(state).some((slot) => slot.name === name)
const hasKey = ({ sidecar }: State, keyId: number) => sidecar.keys.some(({ id }) => id === keyId)

export const claims: { readonly [T in Operations.Tag]?: Claim<T> } = {
  EnableStorageEnvelope: {
    holds: ({ sidecar }, { result }) =>
      result.index !== 0 && sidecar.storageEnvelopeIndex === result.index,
    touches: ({ sidecar }) => sidecar.storageEnvelopeIndex
  },
  EnableRaftEnvelope: {
    holds: ({ sidecar }, { result }) =>
      result.cutoverIndex !== 0 && sidecar.raftEnvelopeCutoverIndex === result.cutoverIndex,
    touches: ({ sidecar }) => sidecar.raftEnvelopeCutoverIndex
  },
  RotateDek: {
    holds: ({ sidecar }, { initial, payload: { purpose, replaces }, result }) =>
      sidecar.active[purpose] === result.keyId &&
      result.keyId !== (replaces ?? initial.sidecar.active[purpose]),
    touches: ({ sidecar }, { purpose }) => sidecar.active[purpose],
    rivals: [
      "EnableStorageEnvelope",
      "AccessAdd",
      "AccessAddSeveral",
      "AccessRenewKey",
      "SlotsRemove",
      "MemberRemove"
    ]
  },
  RetireDek: {
    holds: (state, { payload }) => !hasKey(state, payload.keyId),
    touches: (state, { keyId }) => hasKey(state, keyId),
    rivals: ["RotationFinish"]
  },
  RewriteByCopy: {
    holds: ({ resealing }, { result }) =>
      resealing?.keyId === result.keyId && resealing.begunIndex === result.index
  },
  RotationBegin: {
    holds: ({ rotation }, { result }) => rotation?.begunIndex === result.begunIndex
  },
  RotationFinish: {
    holds: ({ rotation, sidecar }, { payload: { begunIndex }, result }) =>
      (rotation?.finishedIndex ?? 0) >= begunIndex &&
      sidecar.keys.every(
        ({ createdIndex, id }) =>
          createdIndex >= begunIndex || result.keptKeys.some(({ keyId }) => keyId === id)
      )
  },
  SlotAdd: {
    holds: (state, { payload: { slot } }) =>
      slotsOf(state).some(
        ({ name, publicKey }) => name === slot.name && publicKey === slot.publicKey
      ),
    touches: (state, { slot }) => hasSlot(state, slot.name),
    rivals: ["SlotsRemove"]
  },
  SlotsRemove: {
    // Another operator can add the slot again before the keys are replaced. The keys then are still newer.
    holds: (state, { initial, payload, result }) =>
      result.removed.length === 0
        ? !payload.names.some((name) => hasSlot(state, name)) && !usesExposedKey(state)
        : state.sidecar.rewrappedIndex > initial.sidecar.rewrappedIndex &&
          keysInUse(state).every(({ id }) => !hasKey(initial, id)),
    touches: (state, { names }) => names.filter((name) => hasSlot(state, name)).join(),
    rivals: ["SlotAdd"]
  },
  ScrubMember: {
    holds: (_, { initial, payload: { memberId, through }, result, world }) => {
      const disk = world.disk(world.nameOf.get(memberId)!)
      if (through === undefined) return isScrubbed(disk, initial)
      // `Erasure` checks that the old state file is gone.
      return (
        [...disk.entries.keys()].every((index) => index > through) &&
        result.logIndex > through &&
        result.stateIndex >= through
      )
    }
  },
  PurgeBegin: {
    holds: ({ members, purge }, { initial, result }) =>
      result.purge === undefined
        ? members.level < Level.purge
        : purge?.begunIndex === result.purge.begunIndex &&
          purge.revision >= initial.applied.revision
  },
  PurgeFinish: {
    holds: ({ purge }, { payload }) =>
      purge !== undefined && (purge.stage === "finished" || purge.begunIndex > payload.begunIndex)
  },
  UpgradeFinish: {
    holds: ({ members }, { result }) =>
      members.level === result.level && result.level >= Level.automatic,
    touches: ({ members }) => members.level,
    rivals: ["UpgradeToNewest", "RewriteByCopy"]
  },
  UpgradeToNewest: {
    holds: ({ members }, { result }) =>
      members.level === result.level && result.level === Level.newest,
    touches: ({ members }) => members.level,
    rivals: ["UpgradeFinish", "RewriteByCopy"]
  },
  KvRaiseRevision: { holds: ({ applied }, { payload }) => applied.revision >= payload.atLeast },
  MemberInvite: {
    // `Ending` checks that the invited node becomes a voter.
    holds: (state, { result }) =>
      Invitation.parse(result.join) !== undefined && state.members.level >= Level.memberPins
  },
  MemberAdd: {
    holds: (state, { payload }) =>
      (payload.learner ? namesOf(state) : votersOf(state)).includes(payload.nodeName),
    touches: (state, { nodeName }) => memberOf(state, nodeName)?.id,
    rivals: ["MemberRemove"]
  },
  MemberPromote: { holds: (state, { payload }) => votersOf(state).includes(payload.nodeName) },
  MemberRemove: {
    holds: (state, { hasRun, result }) =>
      result.isThere
        ? state.members.byId.has(result.id)
        : result.id < state.members.nextMemberId &&
          !state.members.byId.has(result.id) &&
          2 * votersOf(state).filter(hasRun).length > votersOf(state).length,
    touches: (state, { nodeName }) => memberOf(state, nodeName)?.id
  },
  MemberAccept: { holds: ({ members }, { result }) => result.id < members.nextMemberId },
  LeaderTransfer: { holds: (_, { hasLed, payload }) => hasLed(payload.nodeName) },
  AccessAdd: {
    holds: ({ members }, { payload }) => members.access.get(payload.name)?.pin === payload.pin,
    touches: ({ members }, { name }) => members.access.has(name),
    rivals: ["AccessAddSeveral", "AccessRemove"]
  },
  AccessAddSeveral: {
    holds: ({ members }, { payload }) => {
      const grant = members.access.get(payload.name)
      return grant !== undefined && Access.equals(grant, payload)
    },
    touches: ({ members }, { name }) => members.access.has(name),
    rivals: ["AccessAdd", "AccessRemove"]
  },
  AccessChange: {
    holds: ({ members }, { payload }) => {
      const grant = members.access.get(payload.name)
      return grant !== undefined && Access.hasSameRights(grant, payload.rights)
    },
    touches: ({ members }, { name }) => members.access.get(name)?.otherPrefixes?.length,
    rivals: ["AccessAdd", "AccessAddSeveral", "AccessRemove"]
  },
  AccessRemove: {
    holds: ({ members }, { payload }) => !members.access.has(payload.name),
    touches: ({ members }, { name }) => members.access.has(name),
    rivals: ["AccessAdd", "AccessAddSeveral"]
  },
  AccessOpen: {
    holds: ({ members }) => members.access.size === 0 && !members.isClosed,
    touches: ({ members }) => members.isClosed,
    rivals: ["AccessAdd", "AccessAddSeveral", "AccessRemove", "UpgradeFinish", "UpgradeToNewest"]
  },
  AccessRenewKey: {
    holds: (state, { initial, payload, result }) =>
      fingerprintOf(state) === result.fingerprint &&
      clusterKeyOf(state)!.createdIndex >=
        (initial.sidecar.keys.find(({ id }) => id === payload.keyId)?.createdIndex ?? 0)
  },
  WatchLimit: {
    holds: ({ history }, { payload }) => history?.bytesMax === payload.bytes,
    touches: ({ history }) => history?.bytesMax
  }
}
