/**
 * A fleet of shipped clients shares one access file, and keeps writing through one fault (SPEC §9, §23).
 * `FleetHistory` holds the checks. Proof: `Fleet.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Stream from "effect/Stream"
import * as Limits from "../../../src/domain/Limits.ts"
import type { Raft } from "../../../src/domain/replication/raft/Raft.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import * as KvPages from "../../../src/layers/library/values/KvPages.ts"
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { AccessAdmin } from "../../../src/services/membership/AccessAdmin.ts"
import type { NodeSettings } from "../../../src/services/node/NodeConfig.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import type { NodeServices } from "../../support/TestCluster.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import { World } from "../World.ts"
import { FleetClient, largeKey, type Parts, pin } from "./FleetClient.ts"
import { type FaultKind, faultKinds, faults } from "./FleetFaults.ts"
import { FleetHistory, type Span } from "./FleetHistory.ts"
import { SocketNetwork } from "./SocketNetwork.ts"

const { electionTicks, proposalTimeoutMillis, tickMillis } = defaults
/** The pause between two writes of a client. Clients write in step, so that a run needs few entries. */
const beatMillis = { idle: 2_000, busy: 250 }
/** The servers are busy for this long, from just before the fault. */
const busyMillis = 1_000
/** A follower campaigns after at most two election time-outs, and a split vote takes as long again. */
const electionMillisMax = 4 * electionTicks * tickMillis
/** A client loses one time-out at a node that cannot write, and must then find a leader. */
const pauseMillisMax = beatMillis.idle + proposalTimeoutMillis + electionMillisMax

/** Shorter than the lease of a lock, so a lock that is never released shows too. */
const runMillisMax = 120_000

const serverCount = 8
const lockCount = 2
/** One client's share is a quarter of this budget, which holds two wide transactions. */
const smallBudget = { connection: 8 * Limits.mebibyte, node: 32 * Limits.mebibyte }

interface Plan {
  readonly fault: FaultKind
  readonly faultMillis: number
  readonly hasDefaultBudget: boolean
  /** When the holders write, after the burst has begun. A follower still forwards an early write. */
  readonly holderMillis: number
}

/** Consecutive seeds take the faults in turn, and every second round has the default budget. */
function planOf(seed: number): Plan {
  const share = seededNumbers(seed).next()
  // Four faults in five heal long after the time-out.
  const timeouts = seed % 5 === 1 ? 0.1 + 1.7 * share : 1.8 + 1.2 * share
  return {
    fault: faultKinds[seed % faultKinds.length]!,
    faultMillis: Math.round(timeouts * proposalTimeoutMillis),
    hasDefaultBudget: Math.floor(seed / faultKinds.length) % 2 === 1,
    holderMillis: seed % 3 === 1 ? busyMillis - beatMillis.busy : busyMillis
  }
}

/** `settings` plants a fault: the checks still expect the default time limits. */
export function simulate(seed: number, settings: Partial<NodeSettings> = {}) {
  const plan = planOf(seed)
  const drawn = Program.drawn(seed, 3)
  const pace = {
    ...drawn.pace,
    messageBytesMax: Limits.mebibyte,
    preemptedOnceIn: 200,
    preVote: true
  }
  const world: World = new World(
    { ...drawn, pace, upgrade: undefined, faults: [] },
    {
      ...Planted.none,
      settings: {
        ...defaults,
        ...(!plan.hasDefaultBudget && { writtenAnswerBytesMax: smallBudget }),
        ...settings
      },
      above: (name) => sockets.layerOf(name),
      makeCore: ({ make }) => reportingProposals(make(), world, history)
    }
  )
  const sockets = new SocketNetwork(world)
  const history = new FleetHistory(world, proposalTimeoutMillis)
  const { findings, sim } = world
  sim.after(runMillisMax, () => findings.violated("steps", "the run did not end"))
  const exit = sim.runUnlessHalted(run({ world, sockets, history }, plan))
  if (exit !== undefined && Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  const violations = [...history.violations].map(([check, text]) => `${check}: ${text}`)
  if (findings.violation !== undefined) violations.push(findings.violation)
  return { plan, violations, reached: findings.reached, traceHash: sim.traceHash }
}

const run = Effect.fnUntraced(function* (parts: Parts, plan: Plan) {
  const { history, sockets, world } = parts
  const { cluster, findings, sim } = world
  const names = world.names.slice(0, 3)
  for (const name of names) world.start(name)
  const awaitLeader = world.until(
    () => world.up.length === 3 && cluster.readyLeader() !== undefined,
    "a leader"
  )
  const atLeader = <A, E>(call: Effect.Effect<A, E, NodeServices>) =>
    Effect.gen(function* () {
      yield* awaitLeader
      const leader = cluster.readyLeader()!
      return yield* world.node(leader).processor.run(cluster.on(leader, call))
    })
  // Access files need a data key. The log stays in plaintext, so its entries show their writes.
  yield* atLeader(EncryptionAdmin.use((admin) => admin.enableStorageEnvelope))
  const grant = { name: "fleet", role: "write", prefix: new Uint8Array(0), pin } as const
  yield* atLeader(AccessAdmin.use(({ add }) => add(grant)))
  yield* atLeader(Kv.put(largeKey, "v".repeat(100_000)))

  const leader = cluster.readyLeader()!
  const followers = names.filter((name) => name !== leader)
  const from = sim.currentTimeMillisUnsafe() + 2_000 + sim.numbers.below(beatMillis.idle)
  const span = { from, until: from + plan.faultMillis }
  const clients = Array.from({ length: serverCount + 2 * lockCount }, (_, at) => {
    // A client with one endpoint cannot move to the leader, so its follower forwards its writes.
    const first = sim.numbers.below(3)
    const all = [...names.slice(first), ...names.slice(0, first)]
    return new FleetClient(`client ${at}`, at % 4 === 0 ? [followers[(at / 4) % 2]!] : all, parts)
  })
  const programs = yield* Effect.forEach(clients, (client, at) =>
    Effect.forkChild(
      Effect.provide(programOf(client, at, world, { ...span, ...plan }), client.layer)
    )
  )

  yield* world.sleepUntil(span.from)
  findings.expect(cluster.readyLeader() === leader, "liveness", () => "the leader changed early")
  const fault = faults[plan.fault]({ ...parts, leader, followers, span })
  const healing = yield* Effect.forkChild(fault.run)
  const now = () => sim.currentTimeMillisUnsafe()
  // A node that returns can disturb the others, so every client must write again after that.
  const calmAt = span.until + electionMillisMax
  const isStalled = ({ successes }: FleetClient) => !successes.some((at) => at > calmAt)
  while (clients.some(isStalled) && now() <= calmAt + pauseMillisMax) {
    const isInFault = now() < span.until
    if (isInFault && names.some((name) => sockets.isMemoryExhausted(name)))
      findings.reach(plan.hasDefaultBudget ? "defaultMemoryExhausted" : "smallMemoryExhausted")
    yield* Effect.sleep(500)
  }
  world.isOver = true
  for (const { name, nodes, successes } of clients) {
    const from = nodes.some((node) => fault.working.includes(node)) ? span.from : span.until
    history.checkPauses(name, successes, { from, until: now() }, pauseMillisMax)
  }
  yield* Fiber.joinAll([healing, ...programs])
  const prefix = Buffer.from("write/")
  const entries = KvStore.use((store) =>
    Stream.runCollect(KvPages.of(store, { _tag: "Prefix", prefix }, {}))
  )
  history.checkState((yield* atLeader(entries)).flatMap((page) => page.entries))
})

/** The servers fill the nodes' memory as the fault begins. The holders' writes then arrive behind theirs. */
function programOf(
  client: FleetClient,
  at: number,
  world: World,
  { from, holderMillis }: Span & Plan
) {
  const busyFrom = from - 10
  const nextBeat = Effect.suspend(() => {
    const origin = busyFrom + holderMillis
    const count = Math.floor((world.sim.currentTimeMillisUnsafe() - origin) / beatMillis.idle)
    return world.sleepUntil(origin + (count + 1) * beatMillis.idle)
  })
  const bursts = Array.from({ length: busyMillis / beatMillis.busy }, (_, count) =>
    Effect.andThen(world.sleepUntil(busyFrom + count * beatMillis.busy), client.burst(3))
  )
  const others =
    at < serverCount ? bursts : [client.keepLocking(`lock ${at % lockCount}`, nextBeat)]
  return Effect.all([client.keepWriting(nextBeat), ...others], { concurrency: "unbounded" })
}

function reportingProposals(raft: Raft, { nameOf }: World, history: FleetHistory): Raft {
  const propose = raft.propose.bind(raft)
  raft.propose = (drafts) => {
    const proposed = propose(drafts)
    if (proposed._tag !== "Appended") return proposed
    for (const { data } of raft.entriesFrom(proposed.from, Number.POSITIVE_INFINITY)!)
      history.proposed(nameOf.get(raft.status().id)!, data)
    return proposed
  }
  return raft
}
