/**
 * Runs a second node from an old copy of a member's data directory, either beside the member or while the
 * member is off. While the member is off, the copy also takes its address.
 *
 * A member refuses an opening that is older than the newest opening it has seen of that directory (SPEC §3:
 * `diskRolledBack`). So the copy can neither vote nor lead, and whatever it considers committed matches the
 * members' logs. There is no guarantee for a member that has received nothing from the original since the
 * copy was made, so the simulator passes no messages between that member and the copy. The same applies to a
 * copy that was opened as often as the original.
 *
 * The copy runs in its own simulation, with its own random numbers. A run in which the members refuse the
 * copy is therefore identical to a run without it.
 */
import * as Effect from "effect/Effect"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import * as Raft from "../../src/domain/replication/raft/Raft.ts"
import type { Station } from "../../src/layers/replication/peer/MemoryNetwork.ts"
import { type MakeCore, RaftCore } from "../../src/services/replication/RaftCore.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import { TestCluster } from "../support/TestCluster.ts"
import { settings } from "./ClusterCalls.ts"
import { sourceOf } from "./Keks.ts"
import { Sim } from "./Sim.ts"
import { SimProcessor } from "./SimProcessor.ts"
import type { SimulatedDisk } from "./SimulatedDisk.ts"
import type { SimulatedNode } from "./SimulatedNode.ts"
import type { World } from "./World.ts"

/** The maximum lag of a copy's clock behind the cluster's clock. */
const stepMillis = 5

/** A copy taken while the node was off. `life` is the node's life counter at that moment. */
interface Copy {
  readonly disk: SimulatedDisk
  readonly node: SimulatedNode
  readonly life: number
  readonly kek: number
}

export class CopiedDirectories {
  private readonly world: World
  private readonly numbers
  private readonly copies = new Map<string, Copy>()

  constructor(world: World) {
    this.world = world
    this.numbers = seededNumbers(world.program.seed ^ 0xd12ec7)
  }

  start(): void {
    const { sim } = this.world
    this.world.onStart = (node) => this.keep(node)
    const next = () => {
      if (this.world.isOver) return
      const candidates = [...this.copies.values()].filter((copy) =>
        isKnownOutdated(this.world, copy)
      )
      const copy = candidates[this.numbers.below(candidates.length)]
      if (copy === undefined) return void sim.after(20, next)
      this.copies.delete(copy.node.name)
      const untilMillis = sim.currentTimeMillisUnsafe() + 200 + this.numbers.below(600)
      const running = new RunningCopy(this.world, copy, this.numbers.below(2 ** 31))
      const step = () => {
        running.advance()
        const isOver = this.world.isOver || sim.currentTimeMillisUnsafe() >= untilMillis
        if (isOver) running.end()
        sim.after(stepMillis, isOver ? next : step)
      }
      step()
    }
    sim.after(20, next)
  }

  /** Copies the node's directory if it has been opened before. Sometimes keeps an older copy instead. */
  private keep(node: SimulatedNode): void {
    const disk = this.world.disk(node.name)
    const isOld = this.copies.has(node.name) && this.numbers.below(2) === 0
    if (disk.local === undefined || disk.isDamaged || isOld) return
    const { watch } = this.world
    const copy = disk.copy(watch.ofCopies, `the copy of ${node.name}`)
    this.copies.set(node.name, {
      disk: copy,
      node,
      life: node.life,
      kek: disk.kekSource.value
    })
  }
}

const idOf = ({ nameOf }: World, { node }: Copy): number | undefined =>
  [...nameOf].find(([, name]) => name === node.name)?.[0]

/** Returns whether any member has accepted a message from the original since the copy was made. */
const isKnownOutdated = (world: World, copy: Copy): boolean => {
  const id = idOf(world, copy)
  const members = [...world.nameOf.keys()]
  return id !== undefined && members.some((member) => hasAcceptedSince(world, member, id, copy))
}

const hasAcceptedSince = (
  { network }: World,
  member: number,
  id: number,
  { life }: Copy
): boolean => network.hasAccepted(member, id, life + 1)

class RunningCopy {
  private readonly world: World
  private readonly copy: Copy
  private readonly id: number
  private readonly sim: Sim
  private readonly cluster: TestCluster
  private raft: Raft.Raft | undefined
  private isOver = false

  constructor(world: World, copy: Copy, seed: number) {
    const { program } = world
    const { disk, kek, node } = copy
    this.world = world
    this.copy = copy
    this.id = idOf(world, copy)!
    this.sim = new Sim(seed)
    this.sim.advance(world.sim.currentTimeMillisUnsafe())
    this.cluster = new TestCluster({
      founders: world.names.slice(0, program.founders),
      seed,
      settings,
      makeDisk: () => disk,
      kekOf: () => sourceOf(() => kek)
    })
    this.cluster.network.fate = (message) => {
      const millis = 1 + this.sim.numbers.below(4)
      world.sim.after(millis, () => this.send(message))
      return []
    }
    world.network.standIn = (ends) => this.standIn(ends)
    world.watch.ofCopies.stateReplaced(disk)
    const makeCore: MakeCore = (options) => {
      this.raft = Raft.make({ ...options, preVote: program.pace.preVote })
      return this.raft
    }
    const starting = Effect.provideService(this.cluster.start(node.name), RaftCore, makeCore)
    new SimProcessor(this.sim, () => this.recordLeadership()).fork(starting)
  }

  advance(): void {
    this.sim.advance(this.world.sim.currentTimeMillisUnsafe())
  }

  /** Cuts the copy's power. */
  end(): void {
    this.isOver = true
    this.sim.halt()
    this.world.network.standIn = () => undefined
  }

  private recordLeadership(): void {
    const standing = this.raft?.standing()
    if (standing?.role !== "Leader") return
    this.world.watch.leaders.leads(this.copy.disk.name, standing.term)
  }

  private mayMeet(member: number): boolean {
    return !this.isOver && hasAcceptedSince(this.world, member, this.id, this.copy)
  }

  private send(message: Message): void {
    const { findings, network } = this.world
    const caller = this.cluster.network.callerOf(message.from)
    if (caller === undefined || !this.mayMeet(message.to)) return
    findings.reach(this.copy.node.isOff ? "copySpokeAfter" : "copySpokeBeside")
    network.speak(message, caller)
  }

  /** Returns the copy's station for a message to the member whose address the copy has taken. */
  private standIn({ from, to }: Pick<Message, "from" | "to">): Station | undefined {
    if (to !== this.id || !this.mayMeet(from)) return undefined
    const station = this.cluster.network.stationAt({ from, to })
    if (station !== undefined) this.world.findings.reach("copyAsked")
    return station
  }
}
