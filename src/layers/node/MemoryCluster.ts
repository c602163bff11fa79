/**
 * A cluster in one process, for tests. A `MemoryCluster` object holds the members' disks and carries their
 * messages.
 *
 * The cluster object outlives its members. If you build a member's layer again, the member resumes from its
 * disk. The cluster has no clock of its own. Proof: `test/layers/node/MemberMemory.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Endpoint } from "../../domain/Endpoint.ts"
import type { ClusterId, MemberId, NodeName } from "../../domain/Ids.ts"
import type { Member } from "../../domain/membership/members/Member.ts"
import * as AdmissionAnswer from "../../domain/replication/peer/AdmissionAnswer.ts"
import { AdmissionRefused } from "../../domain/replication/peer/Errors.ts"
import type { Introduction } from "../../domain/replication/peer/Introduction.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import * as PinTable from "../../domain/replication/peer/PinTable.ts"
import { version } from "../../domain/Version.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Admission, type Admitted } from "../../services/node/Admission.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { Introductions } from "../../services/node/Introductions.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as TelemetryLive from "../base/telemetry/TelemetryLive.ts"
import * as CapabilityLive from "../encryption/keys/CapabilityLive.ts"
import { MemoryNetwork } from "../replication/peer/MemoryNetwork.ts"
import { MemoryMembers } from "../server/forwarding/MemoryMembers.ts"
import { MemoryDisk } from "../storage/MemoryDisk.ts"

/** How often a joining node asks whether it has been added. */
const joinMillis = 50

/** The in-memory replacements for one member's disk, network and identity. */
export interface Place {
  /** Carries the Raft messages between the members. */
  readonly network: MemoryNetwork
  /** Carries the requests that one member forwards to another. */
  readonly members: MemoryMembers
  /** The member's own disk. */
  readonly disk: MemoryDisk
  /** Provides the member's key pair, which stays the same across restarts. */
  readonly identity: Layer.Layer<NodeIdentity, never, Csprng>
  /** Founds the cluster or joins it. */
  readonly admission: Layer.Layer<Admission, never, Csprng | Keystore | NodeIdentity>
  /** Makes this member receive other nodes' requests to join, for as long as the member is running. */
  readonly door: Layer.Layer<never, never, Introductions>
}

interface Founding {
  readonly clusterId: ClusterId
  readonly voters: ReadonlyArray<Member>
}

type Newcomer = Omit<Introduction, "listDigest" | "softwareVersion">

/**
 * A cluster in one process, for tests. Pass it to `Member.layerKvMemory` or `Member.layerMemory`.
 *
 * The object holds the members' disks, so a member resumes from its disk when you build its layer again. The
 * object is mutable: create a new one for each cluster.
 *
 * @example
 * ```ts
 * const cluster = new MemoryCluster(["n1", "n2", "n3"])
 * const n1 = Member.layerKvMemory({ cluster, nodeName: NodeName.make("n1") })
 * ```
 */
export class MemoryCluster {
  private readonly founders: ReadonlyArray<string>
  private readonly network = new MemoryNetwork()
  private readonly members = new MemoryMembers()
  private readonly disks = new Map<string, MemoryDisk>()
  private readonly identities = new Map<string, NodeIdentity["Service"]>()
  /** The details that each node last sent when it asked to found or join the cluster, by node name. */
  private readonly introduced = new Map<string, Newcomer>()
  private readonly ids = new Map<string, MemberId>()
  private readonly doors = new Set<Introductions["Service"]>()
  private readonly founded = Deferred.makeUnsafe<Founding>()
  private readonly cutOff = new Set<string>()

  /**
   * `founders` names the initial members. Each of them waits until all have started. To add a node later,
   * call `ClusterAdmin.add`.
   */
  constructor(founders: ReadonlyArray<string>) {
    this.founders = founders
    const isCut = (...members: ReadonlyArray<MemberId>) =>
      [...this.cutOff].some((name) => members.includes(this.ids.get(name)!))
    this.network.fate = ({ from, to }) => (isCut(from, to) ? [] : [0])
    this.members.isCut = isCut
    this.network.exchange = ({ from, to }, answer) =>
      from !== to && (this.cutOff.has(from) || this.cutOff.has(to)) ? Effect.never : answer
  }

  /** Returns the node's disk. A test can read its raw bytes, inject faults, or simulate a power loss. */
  disk(nodeName: string): MemoryDisk {
    const disk = this.disks.get(nodeName) ?? new MemoryDisk()
    this.disks.set(nodeName, disk)
    return disk
  }

  /** Returns the node's peer address, to pass to `ClusterAdmin.add`. */
  addressOf(nodeName: string): Endpoint {
    const names = [...new Set([...this.founders, ...this.disks.keys(), nodeName])]
    return { host: "127.0.0.1", port: 1 + names.indexOf(nodeName) }
  }

  /** Drops all traffic between this member and the others, until {@link heal}. */
  isolate(nodeName: string): void {
    this.cutOff.add(nodeName)
  }

  /** Reconnects every member that {@link isolate} has cut off. */
  heal(): void {
    this.cutOff.clear()
  }

  /**
   * Returns the disk, network and identity for one member. The member's layer calls this method, so tests do
   * not have to.
   */
  placeOf(nodeName: NodeName): Place {
    const disk = this.disk(nodeName)
    return {
      disk,
      network: this.network,
      members: this.members,
      identity: Layer.effect(
        NodeIdentity,
        Effect.map(Csprng, (csprng) => this.identityOf(nodeName, csprng))
      ),
      admission: this.admission,
      door: Layer.effectDiscard(
        Effect.flatMap(Introductions, (door) =>
          Effect.acquireRelease(
            Effect.sync(() => void this.doors.add(door)),
            () => Effect.sync(() => void this.doors.delete(door))
          )
        )
      )
    }
  }

  private readonly admission = Layer.effect(
    Admission,
    Effect.gen({ self: this }, function* () {
      const csprng = yield* Csprng
      const { hasKek } = yield* Keystore
      const { pin } = yield* NodeIdentity
      const capabilityOf = yield* CapabilityLive.ofNewcomer
      return Admission.of({
        admit: (node) => {
          const newcomer = { ...node, hasKek, pin, address: this.addressOf(node.nodeName) }
          this.introduced.set(node.nodeName, newcomer)
          const admission = this.founders.includes(node.nodeName)
            ? this.foundCluster(newcomer, csprng)
            : this.join(newcomer)
          // Answer capability checks until the node is admitted, as a real joining node does on its peer
          // port.
          const answering = this.network.answers(node.nodeName, capabilityOf(node))
          return Effect.scoped(
            Effect.andThen(answering, Effect.andThen(this.logWait(node.nodeName), admission))
          ).pipe(
            Effect.tap(({ memberId }) =>
              Effect.sync(() => void this.ids.set(node.nodeName, memberId))
            )
          )
        }
      })
    })
  )

  /**
   * Logs what the node is waiting for. The message is logged at once, because a timer would never fire in a
   * test that does not advance its clock.
   */
  private logWait(nodeName: NodeName): Effect.Effect<void> {
    const isFounder = this.founders.includes(nodeName)
    const missing = this.founders.filter((name) => !this.introduced.has(name))
    if (isFounder && missing.length === 0) return Effect.void
    const detail = isFounder
      ? `waiting for ${missing.join(", ")}; the founding members wait for each other, so build their layers concurrently`
      : "waiting to be added; call ClusterAdmin.add on an existing member"
    return Effect.annotateLogs(TelemetryLive.log({ _tag: "AdmissionWaiting", detail }), {
      node: nodeName
    })
  }

  /**
   * Creates the cluster once all founding nodes have started. The first founder writes the initial entries.
   */
  private foundCluster({ nodeName }: Newcomer, csprng: Csprng["Service"]): Effect.Effect<Admitted> {
    const all = this.founders.flatMap((name) => this.introduced.get(name) ?? [])
    if (all.length === this.founders.length) {
      const clusterId = csprng.bytes(16).toString("hex") as ClusterId
      const voters = all.map(({ hasKek: _, ...voter }, at) => ({
        ...voter,
        id: (at + 1) as MemberId
      }))
      Deferred.doneUnsafe(this.founded, Effect.succeed({ clusterId, voters }))
    }
    return Effect.map(Deferred.await(this.founded), ({ clusterId, voters }) => {
      const place = this.founders.indexOf(nodeName)
      const founding = place === 0 ? voters : undefined
      return { clusterId, memberId: (place + 1) as MemberId, founding, pins: PinTable.of(voters) }
    })
  }

  /** Polls every running member until the node is admitted or rejected. */
  private join(newcomer: Newcomer): Effect.Effect<Admitted, AdmissionRefused> {
    const introduction = { ...newcomer, listDigest: undefined, softwareVersion: version }
    const ask = (): Effect.Effect<Admitted, AdmissionRefused> => {
      const answers = [...this.doors].map((door) => door.answer(introduction))
      for (const answer of answers) {
        if (answer._tag === "Admitted") {
          const { clusterId, memberId, pins } = answer
          return Effect.succeed({ clusterId, memberId, pins, founding: undefined })
        }
        if (answer._tag === "Refused") {
          const reason = AdmissionAnswer.refusals[answer.reason]
          return Effect.fail(new AdmissionRefused({ by: "the leader", reason }))
        }
      }
      return Effect.andThen(Effect.sleep(joinMillis), Effect.suspend(ask))
    }
    return Effect.suspend(ask)
  }

  private identityOf(nodeName: string, { bytes }: Csprng["Service"]): NodeIdentity["Service"] {
    const existing = this.identities.get(nodeName)
    if (existing !== undefined) return existing
    const privateKey = NodeKey.ofSeed(bytes(NodeKey.seedBytes))
    const identity = { privateKey, pin: NodeKey.pinOf(privateKey) }
    this.identities.set(nodeName, identity)
    return identity
  }
}
