/**
 * One run of a simulated cluster: inject the program's faults, require progress after they end, then check
 * all disks (SPEC §19, §20). Violations are returned in the report and never thrown.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import { ElectionPatience } from "../../src/domain/replication/engine/ElectionPatience.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import * as SmallNameNodes from "../support/SmallNameNodes.ts"
import { Clients } from "./Clients.ts"
import { CopiedDirectories } from "./CopiedDirectories.ts"
import { Copies } from "./Copies.ts"
import { type Step, steps } from "./CutoverSteps.ts"
import * as Impostor from "./Impostor.ts"
import { closedMillisMax } from "./invariants/BarrierOpens.ts"
import * as RequestsInOrder from "./invariants/RequestsInOrder.ts"
import { LeaseHolders } from "./LeaseHolders.ts"
import { LockHolders } from "./LockHolders.ts"
import { cellOf, Nemesis } from "./Nemesis.ts"
import { Operators } from "./Operators.ts"
import * as Planted from "./Planted.ts"
import { patched } from "./PlantedServices.ts"
import { type FaultKind, kinds, type Program } from "./Program.ts"
import { checkEqualLogs, checkEqualStates, checkNoncesOfLogs } from "./ReplicasCheck.ts"
import { checkSealedLog } from "./SealedLogCheck.ts"
import * as SplitBatches from "./SplitBatches.ts"
import * as Strangers from "./Strangers.ts"
import { Watchers } from "./Watchers.ts"
import { World } from "./World.ts"

/** The states that a campaign should reach, in addition to the faults. */
export const states = [
  "refusedToStart",
  "halted",
  "stateCommitsLost",
  "tailTruncated",
  "snapshotInstalled",
  "sessionRetried",
  "sessionEndedUnderRetry",
  "cutOver",
  "levelRaised",
  "changesTold",
  "Compacted",
  "historyPaused",
  "leaseGranted",
  "lockTaken",
  "lockKeysDeleted",
  "lockLeaseRevoked",
  "impostorSpoke",
  "removedSpoke",
  "removedUnseen",
  "removedNewcomerSpoke",
  "removedAccepted",
  "strangerSpoke",
  "strangerIntroduced",
  "copySpokeBeside",
  "copySpokeAfter",
  "copyAsked",
  "entrySealed",
  "syncGroupOfSeveral",
  "syncGroupWhileDraining",
  "leaderChanged",
  "leaderFellAtCommit",
  "rotated",
  "rewriteBegun",
  "rewritten",
  "retired",
  "kekPlaced",
  "kekReplaced",
  "operatorLeft",
  "SpaceLow",
  "startedWithoutKek",
  "refusedWithoutKek",
  "LocalEpochRollback",
  "CapabilityCheckFailed",
  "EncryptionOff",
  "PeerNotEncryptionCapable",
  "CutoverInFlight",
  "CutoverOutcomeUnknown",
  "DrainTimedOut",
  "RaftDekChanged",
  "markerTruncated",
  "cutOverAfterTruncation",
  "markerStale",
  "snapshotOverMarker",
  "snapshotAtMarker",
  "copyLivedOn",
  "copiesMixed",
  "restored",
  "sealedFile",
  "sealedSnapshot",
  "sealedRotation",
  "sealedSweep",
  "sealedCrash",
  "sealedCopy"
] as const

/** A combination of a cutover step and a fault that starts at that step. */
export interface Cell {
  readonly step: Step
  readonly kind: FaultKind
  /** The cell's key in `Report.reached`. */
  readonly name: string
}

export const cells: ReadonlyArray<Cell> = steps.flatMap((step) =>
  kinds.map((kind) => ({ step, kind, name: cellOf(step, kind) }))
)

export interface Report {
  readonly violation: string | undefined
  readonly traceHash: number
  readonly steps: number
  readonly acknowledged: number
  readonly reads: number
  readonly reached: ReadonlyMap<string, number>
}

/** Several times the length of a normal run. Members that exchange messages forever are a violation. */
const stepsMax = 3_000_000

/**
 * Real nodes always use pre-vote. Without it, a member with a stale log can waste any number of terms, and
 * each would then cost the pause for slow disks.
 */
const withoutTermPauses = patched(ElectionPatience, "observe", () => () => {})

export function simulate(program: Program, planted: Planted.Planted = Planted.none): Report {
  const world = new World(program, planted)
  const { findings, sim, watch } = world
  const copies = new Copies(world)
  const restoreSizes = SmallNameNodes.use({ nodeBytesMax: 256, sweepCount: 2 })
  const elections = program.pace.preVote ? Planted.none : withoutTermPauses
  const runAll = () => {
    sim.stepsMax = stepsMax
    const exit = attempt(world, copies, planted)
    if (sim.steps >= stepsMax && findings.violation === undefined) {
      findings.violated("steps", `still running after ${stepsMax} turns`)
    }
    if (exit !== undefined && Exit.isFailure(exit)) {
      findings.violated("run", Cause.pretty(exit.cause))
    }
    if (program.isCopied && findings.violation === undefined) copies.live()
    world.alarms.report(findings)
  }
  try {
    SplitBatches.during(program.seed, () =>
      RequestsInOrder.during(findings, () => elections.during(() => planted.during(runAll)))
    )
  } finally {
    restoreSizes()
  }
  if (watch.sealing.sealedCount > 0) findings.reach("entrySealed")
  for (const situation of watch.files.reached) findings.reach(situation)
  if (watch.leaders.count > 1) findings.reach("leaderChanged")
  sim.note(findings.violation ?? "")
  return {
    violation: findings.violation,
    traceHash: sim.traceHash,
    steps: sim.steps,
    acknowledged: watch.reads.counts.acknowledged,
    reads: watch.reads.counts.reads,
    reached: findings.reached
  }
}

/** Runs the simulation. An exception between the turns of fibres is also reported as a violation. */
function attempt(
  world: World,
  copies: Copies,
  planted: Planted.Planted
): Exit.Exit<void, unknown> | undefined {
  try {
    return world.sim.runUnlessHalted(run(world, copies, planted))
  } catch (error) {
    return Exit.die(error)
  }
}

const run = (
  world: World,
  copies: Copies,
  { isStale, lockStore }: Planted.Planted
): Effect.Effect<void> =>
  Effect.gen(function* () {
    const { founders, mode } = world.program
    const names = world.names.slice(0, founders)
    new CopiedDirectories(world).start()
    for (const name of names) world.start(name)
    yield* world.until(() => names.every((name) => world.node(name).phase === "up"), "a beginning")
    // Until the founder has replicated the membership, the other nodes cannot make progress without it.
    const voterCountOf = (name: string) =>
      world.node(name).watched?.raft.status().membership.voters.length
    if (mode === "liveness") {
      yield* world.until(() => names.every((name) => voterCountOf(name) === founders), "a founding")
    }
    Strangers.speak(world)
    const clients = new Clients(world, isStale)
    const operators = new Operators(world)
    const watchers = new Watchers(world)
    const leases = new LeaseHolders(world)
    const actors = [
      ...clients.all,
      ...watchers.all,
      // The checks learn the revisions of leases and locks from the history, so it must stay on for them.
      ...(world.program.seed % 8 === 5
        ? [watchers.pauser]
        : [...leases.all, ...new LockHolders(world, { lockStore }).all]),
      operators.operator,
      operators.levelWatcher,
      operators.keyKeeper,
      Impostor.speaks(world, operators)
    ]
    const nemesis = new Nemesis(world, operators)
    const fibres = yield* Effect.forEach(actors, (client) => Effect.forkChild(client))
    yield* nemesis.program
    yield* world.sleepUntil(world.program.pace.horizonMillis)
    if (world.program.isCopied) copies.take()
    // A function, so that it includes nodes that are admitted later.
    const quorum = mode === "safety" ? undefined : quorumOf(world)
    const healed = () => quorum ?? [...world.nameOf.values()]
    yield* heal(world, healed())
    world.watch.barriers.works()
    yield* clients.progress
    // A member that stays down keeps the gate closed. If all members recover, the cutover and the raise must
    // succeed.
    if (mode === "safety") {
      yield* world.until(() => operators.cutoverIndex !== 0, "a cutover")
      yield* world.until(() => operators.hasAutomaticLevel, "the automatic raise")
    }
    yield* world.until(() => !nemesis.isRemoving, "the end of a removal")
    world.isOver = true
    yield* Fiber.joinAll(fibres)
    yield* barriersOpen(world, healed())
    yield* leases.end
    yield* watchers.judge(healed())
    yield* settle(world, { clients, operators, healed })
  })

/** Picks a random majority of the founders. Only these nodes are repaired. */
function quorumOf(world: World): ReadonlyArray<string> {
  const { founders } = world.program
  const first = world.sim.numbers.below(founders)
  const count = Math.floor(founders / 2) + 1
  return Array.from({ length: count }, (_, at) => `n${((first + at) % founders) + 1}`)
}

/** Repairs these nodes and the links between them. */
const heal = (world: World, names: ReadonlyArray<string>): Effect.Effect<void> =>
  Effect.gen(function* () {
    const { names: all, network, nodes, program } = world
    yield* world.sleepUntil(world.calmAtMillis)
    const isAway = (name: string) => !names.includes(name) && nodes.has(name)
    network.heal(program.mode === "liveness" ? all.filter(isAway) : [])
    for (const name of names) {
      const node = world.node(name)
      const disk = world.disk(name)
      disk.logWriteMillis = 0
      node.processor.resume()
      node.processor.drift(1)
      node.kek = "right"
      const isFaulty =
        node.phase === "halted" ||
        node.unable !== undefined ||
        disk.nextTear !== undefined ||
        disk.nextLogFault !== undefined ||
        disk.nextStateFault !== undefined
      if (isFaulty) yield* world.crash([name], 1)
      world.start(name)
    }
    yield* world.until(() => names.every((name) => world.node(name).phase === "up"), "all are up")
  })

/** Checks I11 on every working node, including followers, because a run may end before a turn reveals it. */
function barriersOpen(world: World, names: ReadonlyArray<string>): Effect.Effect<void> {
  const isOpen = (name: string) => world.node(name).watched?.barrier?.().isClosed === false
  const what = "in the end, the barrier of every node is open"
  const patience = { invariant: "I11", millisMax: closedMillisMax }
  return world.until(() => names.every(isOpen), what, patience)
}

interface Settling {
  readonly clients: Clients
  readonly operators: Operators
  readonly healed: () => ReadonlyArray<string>
}

/** Waits until all working nodes have caught up, then checks the acknowledged writes and the disks. */
const settle = (world: World, { clients, healed, operators }: Settling) =>
  Effect.gen(function* () {
    const { cluster, watch } = world
    const leader = () => {
      const name = cluster.readyLeader()
      return name !== undefined && healed().includes(name) ? name : undefined
    }
    const members = () => {
      const name = leader()
      if (name === undefined) return []
      const { byId } = cluster.applier(name).members
      return healed().filter((other) => byId.has(cluster.memberId(other)))
    }
    const applied = (name: string) => cluster.applier(name).position.index
    const haveAppliedAll = () => {
      const name = leader()
      if (name === undefined) return false
      const { lastIndex } = cluster.engine(name).status()
      return members().every((other) => applied(other) === lastIndex)
    }
    const catchUp = world.until(haveAppliedAll, "all have applied the same")
    yield* catchUp
    const names = members()
    for (const name of names) {
      for (const key of watch.reads.keys) {
        let tries = 0
        while (!(yield* clients.read(name, key)) && tries++ < 50) yield* Effect.sleep(20)
        if (tries > 50) world.findings.violated("liveness", `${name} answers no read`)
      }
    }
    yield* clients.judge(names)
    const { sidecar } = cluster.applier(names[0]!)
    if (sidecar.raftEnvelopeCutoverIndex !== 0)
      operators.cutOverAt(sidecar.raftEnvelopeCutoverIndex)
    for (const name of names) {
      const { format, snapshotPointer } = Context.get(cluster.services(name), RaftLogStore)
      if (snapshotPointer().generation > 0) world.findings.reach("snapshotInstalled")
      const { level } = cluster.applier(name).members
      if (format() < level)
        world.findings.violated("level", `${name} is at ${level}, with a log of ${format()}`)
    }
    for (const name of names) {
      const reason = cluster.engine(name).candidacyRenounced()
      if (reason !== undefined)
        world.findings.violated("liveness", `${name} has renounced: ${reason}`)
    }
    // A node may have applied more entries in the meantime.
    while (!haveAppliedAll()) yield* catchUp
    checkDisks(world, operators.cutoverIndex, names)
  })

function checkDisks(world: World, cutOverAt: number, names: ReadonlyArray<string>): void {
  const { cluster } = world
  const disks = names.map((name) => cluster.disk(name))
  checkEqualStates(disks)
  for (const name of world.names) world.disk(name).inspect("the run")
  checkEqualLogs(
    names.map((name) => ({
      disk: cluster.disk(name),
      commit: cluster.engine(name).status().commit
    }))
  )
  const cutoverIndex = cutOverAt === 0 ? undefined : cutOverAt
  for (const disk of disks) checkSealedLog(disk, { cutoverIndex, plainText: "value " })
  if (cutoverIndex !== undefined) {
    const everyDisk = world.names.map((name) => cluster.disk(name))
    checkNoncesOfLogs(everyDisk, cutoverIndex)
  }
}
