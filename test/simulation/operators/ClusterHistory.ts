/** Every state that a simulated cluster has had, read from the first disk that reached it. */
import * as Result from "effect/Result"
import * as KeySlot from "../../../src/domain/encryption/KeySlot.ts"
import * as SidecarState from "../../../src/domain/encryption/SidecarState.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import * as ClusterKeyId from "../../../src/domain/membership/members/ClusterKeyId.ts"
import * as ReplicatedState from "../../../src/domain/replication/apply/ReplicatedState.ts"
import * as NodeKey from "../../../src/domain/replication/peer/NodeKey.ts"
import { readerOf } from "../../../src/layers/storage/StateFileMemory.ts"
import { kekValue } from "../../support/MemoryNode.ts"
import * as Keks from "../Keks.ts"
import { unwrapped } from "../PrefixEncryption.ts"
import { appliedIn, groupId } from "../SimulatedDisk.ts"
import type { World } from "../World.ts"

export type State = ReplicatedState.ReplicatedState

export class ClusterHistory {
  readonly states: Array<State> = []
  /** Called when an entry has changed the members, the clients, the level or the keys. */
  readonly listeners: Array<(before: State, after: State) => void> = []

  constructor(world: World) {
    for (const disk of world.names.map((name) => world.disk(name))) {
      disk.onCommit = (changes) => {
        const before = this.states.at(-1)
        if (!changes.has("members") && !changes.has("sidecar")) return
        if ((appliedIn(disk.tables)?.index ?? 0) <= (before?.applied.index ?? 0)) return
        const reader = readerOf(
          () => disk.tables,
          () => disk.state.sealedTables
        )
        const after = Result.getOrThrow(ReplicatedState.load(reader, groupId))!
        this.states.push(after)
        const isChange = changes.has("members") || after.sidecarChecksum !== before?.sidecarChecksum
        if (before !== undefined && isChange)
          for (const listener of this.listeners) listener(before, after)
      }
    }
  }

  get now(): State {
    return this.states.at(-1)!
  }

  /** Returns a function that lists the states from this moment until it is called. */
  from(): () => ReadonlyArray<State> {
    const at = this.states.length - 1
    return () => this.states.slice(at)
  }
}

export const namesOf = ({ members }: State) =>
  [...members.byId.values()].map(({ nodeName }) => nodeName)

export const memberOf = ({ members }: State, name: string) =>
  [...members.byId.values()].find(({ nodeName }) => nodeName === name)

export const votersOf = (state: State) =>
  namesOf(state).filter((name) =>
    state.members.configuration.voters.includes(memberOf(state, name)!.id)
  )

export function slotsOf({ sidecar: { keys } }: State): ReadonlyArray<KeySlot.KeySlot> {
  const first = {
    name: KeySlot.firstName,
    kind: "node",
    publicKey: Keks.kekOf(kekValue).slotKey
  } as const
  return (keys[0] && SlottedDek.read(keys[0].wrapped)?.slots) ?? [first]
}

export const slotOf = (state: State, kekValue: number) =>
  slotsOf(state).find(({ publicKey }) => publicKey === Keks.kekOf(kekValue).slotKey)

/** The data key from which the fingerprint is derived. */
export const clusterKeyOf = ({ members, sidecar }: State) =>
  sidecar.keys.find(({ id }) => id === ClusterKeyId.clusterKeyIdOf(members, sidecar))

export function fingerprintOf(state: State): string | undefined {
  const row = clusterKeyOf(state)
  const seed =
    row && unwrapped(Keks.keks, row, row.wrapped).derived("sealog/clients").material.export()
  return seed && NodeKey.pinOf(NodeKey.ofSeed(seed))
}

/** The two active data keys, and the key of the fingerprint. */
export const keysInUse = (state: State): ReadonlyArray<SidecarState.WrappedKey> =>
  [
    ...Object.values(state.sidecar.active).map((id) => SidecarState.keyOf(state.sidecar, id)),
    clusterKeyOf(state)
  ].filter((key) => key !== undefined)

export const usesExposedKey = (state: State): boolean =>
  keysInUse(state).some(({ wrapped }) => SlottedDek.read(wrapped)?.isExposed === true)
