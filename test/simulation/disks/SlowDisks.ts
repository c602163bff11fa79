/**
 * Disks are slow or hang, while shipped clients use the cluster and a task runs. That may make the cluster
 * slow, and nothing worse. The nodes have the shipped time limits. Proof: `SlowDisks.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import { NodeStatus, unreadyOf } from "../../../src/services/node/NodeStatus.ts"
import { SocketNetwork } from "../outage/SocketNetwork.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import { World } from "../World.ts"
import { fastSyncMillis, MeteredDisk } from "./MeteredDisk.ts"
import { Programs } from "./Programs.ts"
import { hangMillisOf, hasFastMajority, keepsLeader, type Round, syncMillisOf } from "./Round.ts"
import { hangEndOf, inTime, type Scene, until } from "./Scene.ts"
import { catchUp, kill, tasks } from "./Tasks.ts"

export { drawn } from "./Round.ts"

/** Disks stay slow for at least this time, which is twice the lease of a lock. */
const slowMillisMin = 20_000
/** A member has this long to notice that the others go on without it. */
const noticeMillisMax = 8_000
const readyLimit = { invariant: "readiness", millis: 8_000, commitCount: 2 }
const keyCount = 50
/** With this log, a member that has missed the keys needs a snapshot. */
const shortLog = { compactionEntries: 40, compactionTailEntries: 10 }

/** Returns the violation, if there is one. */
export function simulate(
  seed: number,
  round: Round,
  planted: Planted.Planted = Planted.none
): string | undefined {
  const drawn = Program.drawn(seed, 3)
  const program: Program.Program = {
    ...drawn,
    founders: round.victims === "alone" ? 1 : 3,
    founding: { isSealed: round.task !== "encryption" && seed % 2 === 0 },
    pace: { ...drawn.pace, messageBytesMax: Limits.mebibyte, preemptedOnceIn: 200, preVote: true },
    upgrade: undefined,
    faults: []
  }
  const world: World = new World(program, {
    ...planted,
    settings: { ...defaults, ...(round.task === "catchUp" && shortLog), ...planted.settings },
    above: (name) => sockets.layerOf(name),
    swaps: (name) => [disks.get(name)!.swap, ...planted.swaps(name)]
  })
  const { findings, names, sim } = world
  const sockets = new SocketNetwork(world)
  const disks = new Map(names.map((name) => [name, new MeteredDisk(sim, world.disk(name))]))
  world.cluster.network.isConnected = (from, to) => world.network.isLinked(from, to)
  sim.stepsMax = 3_000_000
  const story = Effect.flatMap(found(world, sockets, round), (scene) => run(scene, disks))
  const exit = planted.during(() => sim.runUnlessHalted(story))
  if (exit === undefined) findings.violated("steps", "the run did not end")
  else if (Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  world.alarms.report(findings)
  return findings.violation
}

/** Starts the cluster, and stores the keys. For a catch-up, the follower misses them. */
const found = Effect.fnUntraced(function* (world: World, sockets: SocketNetwork, round: Round) {
  const { cluster, program, sim } = world
  const names = world.names.slice(0, program.founders)
  for (const name of names) world.start(name)
  yield* world.until(
    () => world.up.length === names.length && cluster.readyLeader() !== undefined,
    "a founding"
  )
  // The members of a sealed cluster first replace their node keys.
  yield* Effect.sleep(2_000)
  const leader = cluster.readyLeader()!
  const follower = world.pick(names.filter((name) => name !== leader)) ?? leader
  const victims = { follower: [follower], leader: [leader], all: names, alone: names }[
    round.victims
  ]
  const scene = { world, sockets, round, names, leader, follower, victims, faultAtMillis: 0 }
  if (round.task === "catchUp") yield* kill(scene, follower)
  for (let at = 0; at < keyCount; at++)
    yield* world.call(leader, Kv.put(`old ${at}`, `value ${at}`))
  return {
    ...scene,
    faultAtMillis: sim.currentTimeMillisUnsafe() + 2_000 + sim.numbers.below(4_000)
  }
})

const run = Effect.fnUntraced(function* (scene: Scene, disks: ReadonlyMap<string, MeteredDisk>) {
  const { faultAtMillis, follower, leader, names, round, victims, world } = scene
  const { sim } = world
  const slowed = victims.map((name) => disks.get(name)!)
  sim.after(faultAtMillis - sim.currentTimeMillisUnsafe(), () => {
    for (const disk of slowed) {
      disk.syncMillis = syncMillisOf(round)
      disk.hangsUntilMillis = hangEndOf(scene)
    }
  })
  const story = Effect.gen(function* () {
    // A hang can strike at any step of the task. Slow disks delay every step.
    const headStartMillis =
      hangMillisOf(round) > 0 ? sim.numbers.below(world.pick([1, 300, 1_000])!) : 0
    yield* world.sleepUntil(faultAtMillis - headStartMillis)
    yield* tasks[round.task](scene)
    yield* world.sleepUntil(faultAtMillis + (hangMillisOf(round) || slowMillisMin))
    for (const disk of slowed) disk.syncMillis = fastSyncMillis
    for (const name of names) yield* catchUp(scene, name)
    const areReady = () => names.every((name) => unreadyAt(world, name) === undefined)
    yield* inTime(scene, "all members are ready again", readyLimit, until(areReady))
    world.isOver = true
  })
  const programs = new Programs(scene).run([...new Set([follower, leader])])
  yield* Effect.all([story, observe(scene), programs], { concurrency: "unbounded" })
})

/** Checks the leader's term, and what the members report about their disks, until the run is over. */
const observe = Effect.fnUntraced(function* (scene: Scene) {
  const { faultAtMillis, leader, round, victims, world } = scene
  const { cluster, findings, sim } = world
  const { term } = cluster.engine(leader).status()
  // A leader hands its term over before it scrubs its files.
  const handedOver = new Set<number>()
  const { fate } = cluster.network
  cluster.network.fate = (message) => {
    if (message._tag === "TimeoutNow") handedOver.add(message.term)
    return fate(message)
  }
  while (!world.isOver) {
    yield* Effect.sleep(250)
    const now = sim.currentTimeMillisUnsafe()
    const terms = world.up.map(({ name }) => cluster.engine(name).status().term)
    if (keepsLeader(round) && Math.max(...terms) > term + handedOver.size)
      findings.violated("deposed", `a needless election has begun term ${Math.max(...terms)}`)
    const isHung = now > faultAtMillis + noticeMillisMax && now < hangEndOf(scene)
    for (const { name } of world.up) {
      const detail = unreadyAt(world, name)?.detail ?? "ready"
      const blamesDisk = /\bdisk\b/.test(detail)
      const isVictim = victims.includes(name)
      const mayBeBehind = isVictim && round.victims !== "all" && round.victims !== "alone"
      if (blamesDisk && !mayBeBehind) findings.violated("sentAway", `${name} reports: ${detail}`)
      if (!isVictim || !isHung || !hasFastMajority(round)) continue
      findings.expect(
        blamesDisk,
        "readiness",
        () => `the disk of ${name} hangs, but it reports: ${detail}`
      )
      const answer = yield* world.call(name, Kv.get("old 0", { stale: true }))
      const isServed = answer !== "lost" && Exit.isSuccess(answer)
      findings.expect(isServed, "stale", () => `${name} serves no stale read`)
    }
  }
})

const unreadyAt = ({ cluster }: World, name: string) =>
  unreadyOf(Context.get(cluster.services(name), NodeStatus))
