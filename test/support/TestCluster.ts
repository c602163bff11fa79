/**
 * An in-process cluster: nodes on memory disks, connected by one memory network. Each node can be opened,
 * closed and crashed separately.
 *
 * The first nodes are the founders. Any other node is admitted once the members know it, as with `serve
 * --join`. The cluster uses no real time or randomness, so a simulated scheduler can run it.
 */

import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import type { WriterIdentity } from "../../src/domain/encryption/WriterIdentity.ts"
import type { ClusterId, MemberId, NodeName, Pin } from "../../src/domain/Ids.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import type { Member } from "../../src/domain/membership/members/Member.ts"
import * as CapabilityLive from "../../src/layers/encryption/keys/CapabilityLive.ts"
import * as KeystoreLive from "../../src/layers/encryption/keys/KeystoreLive.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import * as MemberChallengeMemory from "../../src/layers/replication/peer/MemberChallengeMemory.ts"
import { MemoryNetwork } from "../../src/layers/replication/peer/MemoryNetwork.ts"
import * as StatePullMemory from "../../src/layers/replication/peer/StatePullMemory.ts"
import * as TransportMemory from "../../src/layers/replication/peer/TransportMemory.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import * as NodeIdentityFile from "../../src/layers/storage/NodeIdentityFile.ts"
import type { KekProvider } from "../../src/services/encryption/KekProvider.ts"
import { Admission, type Admitted } from "../../src/services/node/Admission.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { Applier } from "../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { defaultPolicy, RebuildPolicy } from "../../src/services/replication/RebuildPolicy.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { csprng, heldAt, kek, replicaKvOver } from "./MemoryNode.ts"
import { identityOf } from "./NodeIdentities.ts"
import { type Swap, SwappedLayers } from "./SwappedLayers.ts"

export const clusterId = "c".repeat(32) as ClusterId

export interface TestClusterOptions {
  /** The initial voters, in order. The first has member id 1. */
  readonly founders: ReadonlyArray<string>
  readonly seed?: number
  readonly settings?: Partial<NodeSettings>
  readonly loggers?: ReadonlyArray<Logger.Logger<unknown, unknown>>
  /** Overrides a node's KEK provider. By default all nodes share one KEK. */
  readonly kekOf?: (name: string) => Layer.Layer<KekProvider>
  /** Replaces the plain memory disk, for example to observe it. */
  readonly makeDisk?: (name: string) => MemoryDisk
  /** Replaces the plain stores, for example to plant a bug. */
  readonly stores?: typeof NodeMemory.stores
  /** Replaces some of a node's services. */
  readonly swaps?: (name: string) => ReadonlyArray<Swap>
  /** Gives a node a key that can change. By default a node has a fixed key. */
  readonly keyFileOf?: ((name: string) => NodeIdentityFile.KeyFile) | undefined
  /** An older level at which the cluster is founded. By default it begins at the newest level. */
  readonly level?: number | undefined
  /** The level to which the cluster raises itself. By default it stays at `level`. */
  readonly levelLimit?: number | undefined
  /** If set, a node rebuilds a damaged state when it starts. */
  readonly rebuild?: Partial<RebuildPolicy> | undefined
  /** Returns by how much a node's wall clock is ahead now. */
  readonly clockOffsetOf?: ((name: string) => number) | undefined
  /** Layers that start after a node's services, and stop before them. */
  readonly above?: (name: string) => Layer.Layer<never, never, NodeServices>
}

/** While a node waits for admission it answers capability checks, as it does under `serve --join`. */
const admission = (cluster: Pick<TestCluster, "admit" | "network">) =>
  Layer.effect(
    Admission,
    Effect.map(
      Effect.all([CapabilityLive.ofNewcomer, NodeIdentity]),
      ([capabilityOf, { pin }]) => ({
        admit: (node) =>
          Effect.scoped(
            Effect.andThen(
              cluster.network.answers(node.nodeName, capabilityOf(node)),
              cluster.admit(node, pin)
            )
          )
      })
    )
  ).pipe(Layer.provide(KeystoreLive.layer))

const identityLayer = (name: string, keyFile: NodeIdentityFile.KeyFile | undefined) =>
  keyFile === undefined
    ? Layer.succeed(NodeIdentity, identityOf(Number(name.match(/\d+$/)?.[0] ?? 0)))
    : Layer.provide(NodeIdentityFile.layer({ directory: name }, keyFile), KeystoreLive.layer)

const shiftedClock = (name: string, { clockOffsetOf }: TestClusterOptions): Layer.Layer<never> =>
  clockOffsetOf === undefined
    ? Layer.empty
    : Layer.effect(
        Clock.Clock,
        Effect.map(Clock.Clock, (clock): Clock.Clock => {
          const now = () => clock.currentTimeMillisUnsafe() + clockOffsetOf(name)
          return Object.assign(Object.create(clock), {
            currentTimeMillisUnsafe: now,
            currentTimeMillis: Effect.sync(now)
          })
        })
      )

const nodeLayer = (cluster: TestCluster, name: string, seed: number) =>
  replicaKvOver({
    nodeName: name as NodeName,
    pull: cluster.options.rebuild && StatePullMemory.layer({ network: cluster.network }),
    peers: Layer.merge(
      TransportMemory.layer({ network: cluster.network }),
      MemberChallengeMemory.layer({ network: cluster.network })
    )
  }).pipe(
    Layer.provideMerge((cluster.options.stores ?? NodeMemory.stores)({ disk: cluster.disk(name) })),
    Layer.provide(admission(cluster)),
    Layer.provideMerge(identityLayer(name, cluster.options.keyFileOf?.(name))),
    Layer.provide(cluster.options.kekOf?.(name) ?? kek()),
    Layer.provideMerge(csprng(seed)),
    Layer.provideMerge(NodeConfigLive.layer(cluster.options.settings)),
    Layer.provide(Layer.succeed(RebuildPolicy, { ...defaultPolicy, ...cluster.options.rebuild })),
    Layer.provideMerge(heldAt(cluster.options.levelLimit ?? cluster.options.level)),
    Layer.provide(shiftedClock(name, cluster.options)),
    Layer.provide(Logger.layer(cluster.options.loggers ?? []))
  )

export type NodeServices = Layer.Success<ReturnType<typeof nodeLayer>>

interface OpenNode {
  readonly scope: Scope.Closeable
  readonly services: Context.Context<NodeServices>
}

/** Mutable: one per test. */
export class TestCluster {
  readonly options: TestClusterOptions
  readonly network = new MemoryNetwork()
  private readonly disks = new Map<string, MemoryDisk>()
  private readonly open = new Map<string, OpenNode>()
  private readonly introduced = new Map<string, WriterIdentity>()
  /** The pin with which each node asked for admission. */
  readonly pins = new Map<string, Pin>()
  private openings = 0

  constructor(options: TestClusterOptions) {
    this.options = options
  }

  disk(name: string): MemoryDisk {
    const disk = this.disks.get(name) ?? this.options.makeDisk?.(name) ?? new MemoryDisk()
    this.disks.set(name, disk)
    return disk
  }

  get openNames(): ReadonlyArray<string> {
    return [...this.open.keys()]
  }

  /** Returns the services of a node, which must be open. */
  services(name: string): Context.Context<NodeServices> {
    const node = this.open.get(name)
    if (node === undefined) throw new Error(`${name} is not open`)
    return node.services
  }

  engine(name: string): RaftEngine["Service"] {
    return Context.get(this.services(name), RaftEngine)
  }

  applier(name: string): Applier["Service"] {
    return Context.get(this.services(name), Applier)
  }

  /** Runs the effect with the services of an open node. */
  on<A, E, R extends NodeServices>(name: string, effect: Effect.Effect<A, E, R>) {
    return Effect.suspend(() => Effect.provideContext(effect, this.services(name)))
  }

  /** Returns once every startup guard has passed. A new node first waits to be admitted. */
  start(name: string) {
    return Effect.gen({ self: this }, function* () {
      const scope = yield* Scope.make()
      this.openings += 1
      const seed = 1_000 * (this.options.seed ?? 1) + this.openings
      // Each node has its own memo map, so that nodes share no layers.
      const layers = new SwappedLayers(this.options.swaps?.(name) ?? [])
      const services = yield* Effect.onError(
        Effect.tap(Layer.buildWithMemoMap(nodeLayer(this, name, seed), layers, scope), (built) => {
          const above = this.options.above?.(name)
          if (above === undefined) return Effect.void
          return Effect.provideContext(Layer.buildWithScope(Layer.fresh(above), scope), built)
        }),
        (cause) => Scope.close(scope, Exit.failCause(cause))
      )
      invariant(layers.unused.length === 0, `no layer gives ${layers.unused.join(", ")}`)
      this.open.set(name, { scope, services })
    })
  }

  startAll(...names: ReadonlyArray<string>) {
    const nodeNames = names.length > 0 ? names : this.options.founders
    return Effect.forEach(nodeNames, (name) => this.start(name), {
      concurrency: "unbounded",
      discard: true
    })
  }

  /** Shuts the node down cleanly. */
  stop(name: string) {
    return Effect.suspend(() => {
      const node = this.open.get(name)
      this.open.delete(name)
      return node === undefined ? Effect.void : Scope.close(node.scope, Exit.void)
    })
  }

  /**
   * Cuts the power of all these nodes at the same moment, so nothing more reaches their disks.
   * `keptCommits` chooses how many of the unflushed state commits each disk keeps.
   */
  crash(names: ReadonlyArray<string>, keptCommits: (unflushed: number) => number) {
    return Effect.gen({ self: this }, function* () {
      for (const name of names) {
        const disk = this.disk(name)
        disk.crash({ keptCommits: keptCommits(disk.unflushedCommits) })
        // Keep the disk locked until the crashed opening has been torn down.
        disk.isOpen = true
      }
      for (const name of names) {
        yield* this.stop(name)
        this.disk(name).isOpen = false
      }
    })
  }

  /** Returns the node that considers itself the leader. If several do, the highest term wins. */
  leader(): string | undefined {
    const leading = this.openNames
      .map((name) => ({ name, ...this.engine(name).status() }))
      .filter(({ role }) => role === "Leader")
    return leading.toSorted((a, b) => b.term - a.term)[0]?.name
  }

  /** Returns the leader if it accepts requests. */
  readyLeader(): string | undefined {
    const leader = this.leader()
    if (leader === undefined) return undefined
    return this.engine(leader).intake()._tag === "Open" ? leader : undefined
  }

  /** Returns the identity that a node presented when it asked for admission. */
  introductionOf(name: string): WriterIdentity | undefined {
    return this.introduced.get(name)
  }

  memberId(name: string): MemberId {
    return this.engine(name).status().id
  }

  admit(node: WriterIdentity, pin: Pin): Effect.Effect<Admitted> {
    return Effect.gen({ self: this }, function* () {
      this.pins.set(node.nodeName, pin)
      this.introduced.set(node.nodeName, node)
      const { founders } = this.options
      const position = founders.indexOf(node.nodeName)
      while (position >= 0 && founders.some((name) => !this.introduced.has(name))) {
        yield* Effect.sleep(1)
      }
      if (position >= 0) {
        const founding = position === 0 ? this.founding() : undefined
        return {
          clusterId,
          memberId: (position + 1) as MemberId,
          founding,
          level: this.options.level
        }
      }
      for (;;) {
        const member = this.knownMembers().find(
          ({ incarnation }) => incarnation === node.incarnation
        )
        if (member !== undefined) return { clusterId, memberId: member.id, founding: undefined }
        yield* Effect.sleep(50)
      }
    })
  }

  /** Returns the member record that a membership change would use to add this node. */
  described(name: string, id: MemberId): Member {
    return { id, ...this.introduced.get(name)!, address: addressOf(id), pin: this.pins.get(name) }
  }

  private founding(): ReadonlyArray<Member> {
    return this.options.founders.map((name, at) => this.described(name, (at + 1) as MemberId))
  }

  private knownMembers(): ReadonlyArray<Member> {
    return this.openNames.flatMap((name) => [...this.applier(name).members.byId.values()])
  }
}

export const addressOf = (id: number) => ({ host: "127.0.0.1", port: 7_000 + id })
