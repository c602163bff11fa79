/** The nodes of a simulated cluster, each with its own processor and disk, and the way clients call them. */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as References from "effect/References"
import type { LogIndex, Term } from "../../src/domain/Ids.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import { SpaceLow } from "../../src/domain/replication/engine/Errors.ts"
import { StateNotRebuilt } from "../../src/domain/replication/integrity/Rebuild.ts"
import * as StateDamage from "../../src/domain/replication/integrity/StateDamage.ts"
import * as EntryRecord from "../../src/domain/replication/log/EntryRecord.ts"
import type { LogReader } from "../../src/domain/replication/raft/LogReader.ts"
import * as Raft from "../../src/domain/replication/raft/Raft.ts"
import { Telemetry } from "../../src/services/base/Telemetry.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import { BeginsSealed } from "../../src/services/node/BeginsSealed.ts"
import { type MakeCore, RaftCore } from "../../src/services/replication/RaftCore.ts"
import { clusterId, type NodeServices, TestCluster } from "../support/TestCluster.ts"
import { checksOf, operatedSettings, settings, tagOf } from "./ClusterCalls.ts"
import { Findings } from "./Findings.ts"
import { GateKeepsOut } from "./invariants/GateKeepsOut.ts"
import { NoFalseAlarm } from "./invariants/NoFalseAlarm.ts"
import * as Keks from "./Keks.ts"
import * as OlderRelease from "./OlderRelease.ts"
import * as OldFiles from "./OldFiles.ts"
import type { Planted } from "./Planted.ts"
import type { Program } from "./Program.ts"
import { Sim } from "./Sim.ts"
import { SimProcessor } from "./SimProcessor.ts"
import { groupId, SimulatedDisk } from "./SimulatedDisk.ts"
import { SimulatedNetwork } from "./SimulatedNetwork.ts"
import { SimulatedNode } from "./SimulatedNode.ts"
import { SimulatedRpc } from "./SimulatedRpc.ts"
import { Watch } from "./Watch.ts"

/** The outcome of a call, as a client sees it. */
export type Answer<A> = Exit.Exit<A, unknown> | "lost"

/** A node must stop within this time after a failed write. */
const stopMillisMax = 500

/** How long to wait for a condition, and the invariant that a timeout violates. */
interface Patience {
  readonly invariant: string
  readonly millisMax: number
}

export class World {
  readonly program: Program
  readonly sim: Sim
  readonly findings: Findings
  readonly watch: Watch
  readonly alarms: NoFalseAlarm = new NoFalseAlarm()
  private readonly gate: GateKeepsOut
  readonly cluster: TestCluster
  readonly rpc: SimulatedRpc = new SimulatedRpc(this)
  readonly nodes = new Map<string, SimulatedNode>()
  /** Node names by member id. A spare gets an id when it is admitted. */
  readonly nameOf = new Map<number, string>()
  readonly network: SimulatedNetwork
  /** Runs fibres that belong to no node. */
  readonly outside: SimProcessor
  /** Records an event for the replay of a seed. */
  log: (text: string) => void = () => {}
  isOver = false
  /** Called just before a node that is down is started. */
  onStart: (node: SimulatedNode) => void = () => {}
  /** The time by which all temporary faults have ended. */
  calmAtMillis = 0
  private readonly planted: Planted
  private readonly disks = new Map<string, SimulatedDisk>()

  constructor(program: Program, planted: Planted) {
    this.program = program
    this.planted = planted
    // The large factor keeps the schedules of neighbouring seeds apart.
    const sim = new Sim(
      program.seed + (program.schedule ?? 0) * 1_000_003,
      program.pace.preemptedOnceIn
    )
    this.sim = sim
    this.outside = new SimProcessor(sim, () => {})
    this.findings = new Findings(() => sim.halt())
    this.watch = new Watch({
      findings: this.findings,
      cluster: { clusterId, keks: Keks.keks },
      diskOf: (member) => this.disks.get(this.nameOf.get(member) ?? ""),
      sim
    })
    this.gate = new GateKeepsOut({
      findings: this.findings,
      unable: () => new Map(this.unable()),
      membersOf: (name) =>
        [...this.cluster.applier(name).members.byId.values()].map(({ nodeName }) => nodeName)
    })
    this.watch.watched = () => this.up.flatMap(({ watched }) => watched ?? [])
    const names = this.names
    for (const [at, name] of names.slice(0, program.founders).entries()) {
      this.nameOf.set(at + 1, name)
    }
    this.cluster = new TestCluster({
      founders: names.slice(0, program.founders),
      seed: program.seed,
      settings: {
        ...(program.founding ? operatedSettings : settings),
        ...checksOf(program.seed),
        ...planted.settings
      },
      rebuild: program.rebuild,
      level: levelOf(program),
      levelLimit: Level.newest,
      keyFileOf: program.founding && ((name) => this.disk(name).keyFile()),
      above: planted.above ?? ((name) => this.rpc.layerOf(name)),
      makeDisk: (name) => this.disk(name),
      stores: planted.stores,
      kekOf: (name) => Keks.providerOf(this.node(name), this.disk(name)),
      swaps: (name) => [
        ...(program.founding ? OldFiles.swaps(this.disk(name), sim) : []),
        ...OlderRelease.swaps(program, sim, name),
        ...planted.swaps(name),
        ...this.watch.steps.swaps(name),
        ...this.gate.swaps(name),
        this.alarms.swapOf(this.disk(name))
      ]
    })
    for (const [at, name] of names.entries()) {
      this.nodes.set(name, new SimulatedNode(name, sim, this.watch))
      this.disk(name).logWriteMillis = program.pace.writeMillis[at] ?? 0
      this.disk(name).onRefused = () => this.mustStop(name)
    }
    this.network = new SimulatedNetwork(this.cluster.network, this)
  }

  /** Founders, then spares, then the guest. */
  get names(): ReadonlyArray<string> {
    const { founders, spares } = this.program
    return Array.from({ length: founders + spares + 1 }, (_, at) => `n${at + 1}`)
  }

  /** A node that only joins while a member is off (`UnseenRemovals`). */
  get guest(): string {
    return this.names.at(-1)!
  }

  get up(): ReadonlyArray<SimulatedNode> {
    return [...this.nodes.values()].filter(({ phase }) => phase === "up" || phase === "halted")
  }

  node(name: string): SimulatedNode {
    return this.nodes.get(name)!
  }

  disk(name: string): SimulatedDisk {
    const disk =
      this.disks.get(name) ?? new SimulatedDisk(name, this.watch, this.planted.isUnsynced)
    this.disks.set(name, disk)
    return disk
  }

  pick<A>(values: ReadonlyArray<A>): A | undefined {
    return values[this.sim.numbers.below(values.length)]
  }

  note(text: string): void {
    this.sim.note(text)
  }

  /** Schedules the end of a temporary fault. */
  endsAfter(millis: number, end: () => void): void {
    this.lasts(millis)
    this.sim.after(millis, end)
  }

  /** Extends the fault period to at least `millis` from now. */
  lasts(millis: number): void {
    this.calmAtMillis = Math.max(this.calmAtMillis, this.sim.currentTimeMillisUnsafe() + millis)
  }

  /** Starts the node if it is down. Does not wait for it. */
  start(name: string): void {
    const node = this.node(name)
    if (node.phase !== "down") return
    this.onStart(node)
    node.phase = "starting"
    node.lives(node.kek === "right" ? undefined : `has a KEK that is ${node.kek}`)
    node.mayHalt = this.disk(name).isDamaged || node.kek !== "right"
    const makeCore: MakeCore = (coreOptions) => {
      const { messageBytesMax, preVote } = this.program.pace
      const log = withWholeFounding(coreOptions.log, foundingCountOf(this.program))
      const options = { ...coreOptions, log, messageBytesMax, preVote }
      const raft = this.planted.makeCore({
        options,
        make: (bug) => Raft.make(options, bug),
        send: (message) => this.cluster.network.fate(message)
      })
      // The hard state's commit index, including that of a founding, was checked when it was written.
      const { commit: commitSeen } = raft.status()
      const watched = { name, raft, commitSeen, wasLeader: false, barrier: undefined }
      node.watched = watched
      // Check commits first, because they were made under the previous configuration.
      const applyChange = raft.applyMembershipChange.bind(raft)
      raft.applyMembershipChange = (change) => {
        this.watch.turned(watched)
        return applyChange(change)
      }
      const propose = raft.propose.bind(raft)
      raft.propose = (drafts) => {
        const proposed = propose(drafts)
        if (drafts.length === 1 || proposed._tag !== "Appended") return proposed
        this.findings.reach("syncGroupOfSeveral")
        if (node.watched?.barrier?.().isClosed) this.findings.reach("syncGroupWhileDraining")
        return proposed
      }
      return raft
    }
    const starting = this.cluster
      .start(name)
      .pipe(
        Effect.provideService(RaftCore, makeCore),
        Effect.provideService(BeginsSealed, this.program.founding?.isSealed ?? false),
        Effect.provideService(References.MinimumLogLevel, "None")
      )
    node.opening = node.processor.fork(starting)
    node.opening.addObserver((exit) => this.onStarted(node, exit))
  }

  /**
   * Cuts the power of these nodes at the same instant. `kept` is the share of unflushed commits that
   * survives. Waits for any crash in progress first, because overlapping crashes would open a disk twice.
   */
  crash(names: ReadonlyArray<string>, kept: number): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const nodes = names.map((name) => this.node(name))
      while (nodes.some(({ phase }) => phase === "crashing")) yield* Effect.sleep(1)
      for (const node of nodes) {
        const disk = this.disk(node.name)
        if (kept < 1 && disk.unflushedCommits > 0) this.findings.reach("stateCommitsLost")
        node.watched = undefined
        this.watch.barriers.stopped(node.name)
        node.phase = "crashing"
        node.lives("is down")
        disk.crash({ keptCommits: Math.floor(kept * disk.unflushedCommits) })
        // Keep the disk locked until the interrupted opening is completely gone.
        disk.isOpen = true
        node.processor.resume()
      }
      // The crash may have struck in the middle of a turn.
      yield* Effect.yieldNow
      for (const node of nodes) {
        if (node.opening !== undefined) yield* Fiber.interrupt(node.opening)
        yield* this.cluster.stop(node.name)
        this.disk(node.name).isOpen = false
        node.phase = "down"
        node.watched = undefined
      }
    })
  }

  /** Restarts the node if it is down or has halted. */
  revive(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      if (this.node(name).phase === "halted") yield* this.crash([name], 1)
      this.start(name)
    })
  }

  /** Restarts the node with the right KEK after `millis`, unless it already has it. Does not wait. */
  givesRightKek(name: string, millis: number): Effect.Effect<void> {
    this.lasts(millis)
    const repair = Effect.gen({ self: this }, function* () {
      const node = this.node(name)
      if (node.kek === "right") return
      node.kek = "right"
      if (!node.isOff) yield* this.crash([name], 1)
      this.start(name)
    })
    return Effect.asVoid(Effect.forkDetach(Effect.andThen(Effect.sleep(millis), repair)))
  }

  /** Calls a node. Returns "lost" if no answer arrives within the timeout. */
  call<A, E>(
    name: string,
    effect: Effect.Effect<A, E, NodeServices>,
    timeoutMillis = 1_500
  ): Effect.Effect<Answer<A>> {
    return Effect.gen({ self: this }, function* () {
      const node = this.node(name)
      // A crashing node still has its memory, although its disk has already lost some of that data.
      if (node.isOff || !this.cluster.openNames.includes(name)) return "lost" as const
      const { opening } = this.disk(name)
      const wasDamaged = this.disk(name).damageFromNow()
      const services = this.cluster.services(name)
      const request = node.processor.run(Effect.provideContext(effect, services))
      const answer = yield* Effect.timeoutOption(Effect.exit(request), timeoutMillis)
      // Drop the answer of a node that has lost power since. It comes from memory that should be gone.
      const isSameOpening = this.disk(name).opening === opening
      if (!isSameOpening || Option.isNone(answer)) return "lost" as const
      if (this.network.weather.answers > 0 && this.sim.numbers.below(2) === 0) {
        this.network.meets.answers?.()
        return "lost" as const
      }
      const error = Exit.isFailure(answer.value) && Cause.squash(answer.value.cause)
      if (error instanceof SpaceLow) this.checkSpaceRefusal(node, error)
      const isUndecryptable =
        Exit.isFailure(answer.value) && tagOf(answer.value.cause) === "ValueCorrupted"
      if (isUndecryptable && !wasDamaged())
        this.findings.violated("I13", `${name} has a value that does not open`)
      return answer.value
    })
  }

  private checkSpaceRefusal(node: SimulatedNode, { quota }: SpaceLow): void {
    if (quota !== undefined && this.planted.settings?.storeBytesMax) return
    this.findings.reach("SpaceLow")
    if (node.refusesForSpace !== undefined) return node.refusesForSpace()
    this.findings.violated(
      "space",
      `${node.name} refuses for lack of space, although its disk was never full`
    )
  }

  /** Never wakes early: durations are rounded to nanoseconds, so a fractional wait gets one extra. */
  sleepUntil(millis: number): Effect.Effect<void> {
    return Effect.suspend(() => {
      const remaining = millis - this.sim.currentTimeMillisUnsafe()
      return Effect.sleep(Math.max(0, Number.isInteger(remaining) ? remaining : remaining + 1e-6))
    })
  }

  /** Waits until `holds` returns true, and reports a violation on timeout. */
  until(
    holds: () => boolean,
    what: string,
    { invariant, millisMax }: Patience = { invariant: "liveness", millisMax: 20_000 }
  ): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      for (let millis = 0; !holds(); millis += 10) {
        if (millis > millisMax) {
          this.findings.violated(invariant, `not within ${millisMax} ms: ${what}`)
          return yield* Effect.never
        }
        yield* Effect.sleep(10)
      }
    })
  }

  /** Gives a damaged record a valid checksum, if the planted bug asks for that. */
  disguised(index: number, record: Buffer): Buffer {
    return this.planted.isDamageUnseen ? withValidChecksum(index, record) : record
  }

  private onStarted(node: SimulatedNode, exit: Exit.Exit<void, unknown>): void {
    node.opening = undefined
    if (node.phase !== "starting") return
    if (node.kek === "missing") {
      this.findings.reach(Exit.isSuccess(exit) ? "startedWithoutKek" : "refusedWithoutKek")
    }
    if (Exit.isSuccess(exit)) {
      node.phase = "up"
      this.nameOf.set(this.cluster.memberId(node.name), node.name)
      this.watchBarrier(node)
      this.watchTasks(node)
      const { stopped } = this.cluster.engine(node.name)
      node.processor.fork(stopped).addObserver((end) => this.onStopped(node, end))
      return
    }
    node.phase = "down"
    node.watched = undefined
    if (Cause.hasInterruptsOnly(exit.cause)) return
    const error = Cause.squash(exit.cause)
    const hasNoDonor = error instanceof Error && error.cause instanceof StateNotRebuilt
    if (hasNoDonor && this.disk(node.name).isStateDamaged)
      return this.log(`${node.name}: ${error.message}`)
    if (this.program.founding !== undefined) {
      return this.findings.violated("restart", `${node.name} does not start: ${error}`)
    }
    if (!node.hasOldKek) this.mustHaveReason(node, exit.cause, "refusedToStart")
  }

  /** No fault excuses a task that dies, even if it starts again. */
  private watchTasks(node: SimulatedNode): void {
    const { counters, recentEvents } = Context.get(this.cluster.services(node.name), Telemetry)
    node.checkTasks = () => {
      if (counters.failedTasks.byName.size === 0) return
      const event = recentEvents().find((text) => text.includes("TaskFailed"))
      this.findings.violated("task", `a task of ${node.name} died: ${event}`)
    }
  }

  private watchBarrier({ name, watched }: SimulatedNode): void {
    if (watched === undefined) return
    const services = this.cluster.services(name)
    const barrier = Context.get(services, QuiescenceBarrier)
    const cutover = Context.get(services, Cutover)
    watched.barrier = () => ({
      isClosed: barrier.state().isClosed,
      isRunning: cutover.state()._tag !== "Idle"
    })
  }

  private onStopped(node: SimulatedNode, exit: Exit.Exit<never, unknown>): void {
    if (node.phase !== "up" || Exit.isSuccess(exit) || Cause.hasInterruptsOnly(exit.cause)) return
    node.phase = "halted"
    this.mustHaveReason(node, exit.cause, "halted")
  }

  /** Checks that the node stops after a failed write (SPEC §8). */
  private mustStop(name: string): void {
    const node = this.node(name)
    const { life } = node
    const check = () => {
      if (node.life !== life || node.phase === "halted" || node.isOff) return
      if (node.processor.isPaused) return this.endsAfter(stopMillisMax, check)
      this.findings.violated(
        "halt",
        `${name} goes on for ${stopMillisMax} ms after a refused write`
      )
    }
    this.endsAfter(stopMillisMax, check)
  }

  /** Reports a violation if the node stopped, or refused to start, without a fault that explains it. */
  private mustHaveReason(node: SimulatedNode, cause: Cause.Cause<unknown>, state: string): void {
    // A scrub can leave the damage behind, but keeps the mark. `NoFalseAlarm` checks the marks.
    const { isStateDamaged, mark, markedState } = this.disk(node.name)
    const isStillMarked = markedState !== undefined && mark === "scan"
    const isForDamage =
      (isStateDamaged || isStillMarked) && StateDamage.isDamage(Cause.squash(cause))
    const mayHalt = node.mayHalt || isForDamage || node.name === this.planted.mayHalt
    if (mayHalt) this.findings.reach(state)
    else this.findings.violated("halt", `${node.name} stopped: ${Cause.pretty(cause)}`)
  }

  private *unable(): Iterable<readonly [name: string, reason: string]> {
    for (const { name, unable } of this.nodes.values())
      if (unable !== undefined) yield [name, unable]
  }
}

const levelOf = ({ upgrade }: Program) => upgrade?.level ?? Level.newest

/** One entry for each founder and for each level above the first, and three that begin the encryption. */
const foundingCountOf = (program: Program) =>
  program.founders + levelOf(program) - Level.first + (program.founding?.isSealed ? 3 : 0)

/**
 * Makes the first append carry all founding entries, as on a real node, whatever the size limit (SPEC §3).
 */
const withWholeFounding = (log: LogReader, count: number): LogReader => ({
  ...log,
  entries: (from, until, bytesMax) => {
    const entries = log.entries(from, until, bytesMax)
    const foundingEnd = Math.min(until, count + 1) as LogIndex
    return from === 1 && entries.length < foundingEnd - from
      ? log.entries(from, foundingEnd, Number.POSITIVE_INFINITY)
      : entries
  }
})

const withValidChecksum = (index: number, record: Buffer): Buffer => {
  const term = record.readUIntBE(2, 6) as Term
  const data = record.subarray(9, record.length - 4)
  return EntryRecord.encode(groupId, { term, index: index as LogIndex, kind: "normal", data })
}
