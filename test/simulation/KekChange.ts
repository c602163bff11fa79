/**
 * Replaces the KEK of a running simulated cluster once: adds a slot for the new KEK, installs that KEK on
 * every node, then removes the old slot (SPEC §18).
 *
 * Once every member has applied the new slot, each node must be able to restart with the installed KEK. Every
 * start checks this.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type { KeyEncryptionKey } from "../../src/domain/encryption/DataKey.ts"
import * as KekProviderNone from "../../src/layers/encryption/KekProviderNone.ts"
import * as ChangeKek from "../../src/layers/operations/ChangeKek.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { KekProvider } from "../../src/services/encryption/KekProvider.ts"
import type { MemoryCluster } from "../support/MemoryCluster.ts"
import { kekValue } from "../support/MemoryNode.ts"
import { tagOf } from "./ClusterCalls.ts"
import type { Findings } from "./Findings.ts"
import * as PrefixEncryption from "./PrefixEncryption.ts"
import type { SimulatedNode } from "./SimulatedNode.ts"

/** The parts of the simulated world that the change uses. */
interface World {
  readonly cluster: MemoryCluster
  readonly findings: Findings
  readonly names: ReadonlyArray<string>
  readonly nameOf: ReadonlyMap<number, string>
  node(name: string): SimulatedNode
  call<A, E>(
    name: string,
    effect: Effect.Effect<A, E, EncryptionAdmin>
  ): Effect.Effect<Exit.Exit<A, unknown> | "lost">
}

const next = kekValue + 1

/** The fill byte of each KEK that a cluster can have, newest first. */
export const values: ReadonlyArray<number> = [next, kekValue]
/** The KEKs that all simulated clusters share. */
export const keks: ReadonlyArray<KeyEncryptionKey> = values.map(PrefixEncryption.kekOf)

export const sourceOf = (value: () => number): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source: "the simulator",
    load: Effect.sync(() => PrefixEncryption.kekOf(value()))
  })

/** Provides each KEK in turn, for a node that runs from a copy whose KEK is unknown. */
export const anyOf = (): Layer.Layer<KekProvider> => {
  let loadCount = 0
  return sourceOf(() => values[loadCount++ % values.length]!)
}

const admin = <A, E>(call: (admin: EncryptionAdmin["Service"]) => Effect.Effect<A, E>) =>
  Effect.flatMap(EncryptionAdmin, call)

export class KekChange {
  /** The KEK that is currently installed on the nodes. */
  placed = kekValue
  /** Nodes that were removed before the new KEK was installed. They keep the old KEK. */
  private formerMembers: ReadonlyArray<string> = []
  private isAdded = false
  private isOver = false
  private readonly world: World

  constructor(world: World) {
    this.world = world
  }

  /** Returns the node's KEK provider. No two nodes get the same wrong KEK. */
  sourceOf(name: string): Layer.Layer<KekProvider> {
    const { names } = this.world
    const { kek } = this.world.node(name)
    if (kek === "missing") return KekProviderNone.layer
    return sourceOf(() => (kek === "right" ? this.rightOf(name) : 100 + names.indexOf(name)))
  }

  /** Returns the KEK that this node starts with, unless an operator makes a mistake. */
  rightOf(name: string): number {
    return this.formerMembers.includes(name) ? kekValue : this.placed
  }

  /** Takes the next step of the change, if that is possible now. */
  get step(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { cluster } = this.world
      const name = cluster.readyLeader()
      if (name === undefined || this.isOver) return Effect.void
      if (cluster.applier(name).sidecar.keys.length === 0) return Effect.void
      if (!this.isAdded) return this.addSlot(name)
      return this.placed === kekValue ? this.installKek(name) : this.removeOldSlot(name)
    })
  }

  private addSlot(name: string): Effect.Effect<void> {
    const publicKey = PrefixEncryption.kekOf(next).slotKey
    const slot = { name: "next", kind: "node", publicKey } as const
    return Effect.map(
      this.tryCall(
        name,
        admin(({ addSlot }) => addSlot(slot))
      ),
      (isDone) => {
        this.isAdded = isDone
      }
    )
  }

  /** Installs the new KEK, but only after every member has applied the new slot. */
  private installKek(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster } = this.world
      const { members: membership, sidecar } = cluster.applier(name)
      const members = [...membership.byId.values()]
      const isPast = Effect.flatMap(EncryptionAdmin, ({ status }) =>
        ChangeKek.isPast(status(), sidecar.rewrappedIndex)
          ? Effect.void
          : Effect.fail({ _tag: "NotPast" })
      )
      for (const { nodeName } of members) if (!(yield* this.tryCall(nodeName, isPast))) return
      this.placed = next
      const isMember = (other: string) => members.some(({ nodeName }) => nodeName === other)
      this.formerMembers = [...this.world.nameOf.values()].filter((other) => !isMember(other))
      this.world.findings.reach("kekPlaced")
    })
  }

  private removeOldSlot(name: string): Effect.Effect<void> {
    return Effect.map(
      this.tryCall(
        name,
        admin(({ removeSlots }) => removeSlots(["kek"]))
      ),
      (isDone) => {
        this.isOver = isDone
        if (isDone) this.world.findings.reach("kekReplaced")
      }
    )
  }

  private tryCall<A, E>(
    name: string,
    call: Effect.Effect<A, E, EncryptionAdmin>
  ): Effect.Effect<boolean> {
    return Effect.map(this.world.call(name, call), (answer) => {
      if (answer === "lost") return false
      if (Exit.isFailure(answer)) this.world.findings.reach(tagOf(answer.cause))
      return Exit.isSuccess(answer)
    })
  }
}
