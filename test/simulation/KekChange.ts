/**
 * The KEK of a simulated cluster is replaced, once, while everything else goes on: a slot for the new one,
 * the new one in its place on every node, then the old one out (SPEC §18).
 *
 * What must never happen: a node that does not start again with what lies there, once every member has taken
 * the slot in; that is looked at with every start.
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

/** Of every byte of each KEK that a cluster may have had. */
export const values: ReadonlyArray<number> = [next, kekValue]
/** Of all simulated clusters. */
export const keks: ReadonlyArray<KeyEncryptionKey> = values.map(PrefixEncryption.kekOf)

export const sourceOf = (value: () => number): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source: "the simulator",
    load: Effect.sync(() => PrefixEncryption.kekOf(value()))
  })

/** For who has a copy of some time, and tries one after the other. */
export const anyOf = (): Layer.Layer<KekProvider> => {
  let asked = 0
  return sourceOf(() => values[asked++ % values.length]!)
}

const admin = <A, E>(call: (admin: EncryptionAdmin["Service"]) => Effect.Effect<A, E>) =>
  Effect.flatMap(EncryptionAdmin, call)

export class KekChange {
  /** What lies where every node takes its KEK from. */
  placed = kekValue
  /** Members no more by then: nobody gives them another one. */
  private left: ReadonlyArray<string> = []
  private isAdded = false
  private isOver = false
  private readonly world: World

  constructor(world: World) {
    this.world = world
  }

  /** No two nodes have the same wrong one. */
  sourceOf(name: string): Layer.Layer<KekProvider> {
    const { names } = this.world
    const { kek } = this.world.node(name)
    if (kek === "missing") return KekProviderNone.layer
    return sourceOf(() => (kek === "right" ? this.rightOf(name) : 100 + names.indexOf(name)))
  }

  /** Which KEK this node is started with unless an operator makes a mistake. */
  rightOf(name: string): number {
    return this.left.includes(name) ? kekValue : this.placed
  }

  /** One step of the way, if it can be taken now. */
  get step(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { cluster } = this.world
      const name = cluster.readyLeader()
      if (name === undefined || this.isOver) return Effect.void
      if (cluster.applier(name).sidecar.keys.length === 0) return Effect.void
      if (!this.isAdded) return this.adds(name)
      return this.placed === kekValue ? this.places(name) : this.removes(name)
    })
  }

  private adds(name: string): Effect.Effect<void> {
    const publicKey = PrefixEncryption.kekOf(next).slotKey
    const slot = { name: "next", kind: "node", publicKey } as const
    return Effect.map(
      this.asked(
        name,
        admin(({ addSlot }) => addSlot(slot))
      ),
      (isDone) => {
        this.isAdded = isDone
      }
    )
  }

  /** Every member must have taken in that there is a slot. */
  private places(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster } = this.world
      const { members: known, sidecar } = cluster.applier(name)
      const members = [...known.byId.values()]
      const isPast = Effect.flatMap(EncryptionAdmin, ({ status }) =>
        ChangeKek.isPast(status(), sidecar.rewrappedIndex)
          ? Effect.void
          : Effect.fail({ _tag: "NotPast" })
      )
      for (const { nodeName } of members) if (!(yield* this.asked(nodeName, isPast))) return
      this.placed = next
      const isMember = (other: string) => members.some(({ nodeName }) => nodeName === other)
      this.left = [...this.world.nameOf.values()].filter((other) => !isMember(other))
      this.world.findings.reach("kekPlaced")
    })
  }

  private removes(name: string): Effect.Effect<void> {
    return Effect.map(
      this.asked(
        name,
        admin(({ removeSlots }) => removeSlots(["kek"]))
      ),
      (isDone) => {
        this.isOver = isDone
        if (isDone) this.world.findings.reach("kekReplaced")
      }
    )
  }

  private asked<A, E>(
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
