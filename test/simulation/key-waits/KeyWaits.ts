/**
 * Waiters wait for a key at every member, as those of a lock do, while the history is off (SPEC §22). Each
 * must wake once its key has gone, and not before. Proof: `KeyWaits.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import type { LeaseId, Revision } from "../../../src/domain/Ids.ts"
import type { KeyedValue } from "../../../src/domain/store/machine/ValueStore.ts"
import * as LockQueue from "../../../src/layers/library/locks/LockQueue.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import type { NodeServices } from "../../support/TestCluster.ts"
import { settings } from "../ClusterCalls.ts"
import { drawLeaseId } from "../LeaseHolders.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import { World } from "../World.ts"

/** The ways in which a key leaves a line. */
export const ends = ["expiry", "revocation", "range delete", "overwrite"] as const
/** When one follower is cut off. It then needs a snapshot to catch up. */
export const cuts = ["never", "before the write", "before the end"] as const

export interface Round {
  readonly end: (typeof ends)[number]
  readonly cut: (typeof cuts)[number]
}

const ttlMillis = 1_000
/** Long enough for a lease to expire, and for a snapshot. */
const waitMillisMax = 10_000

export function simulate(seed: number, round: Round, planted: Planted.Planted = Planted.none) {
  const drawn = Program.drawn(seed, 3)
  // With pre-vote, the member that returns does not depose the leader.
  const world = new World(
    { ...drawn, upgrade: undefined, faults: [], pace: { ...drawn.pace, preVote: true } },
    planted
  )
  const { findings, sim } = world
  const exit = planted.during(() => sim.runUnlessHalted(run(world, round)))
  if (exit === undefined) findings.violated("steps", "the run did not end")
  else if (Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  return { violation: findings.violation, reached: findings.reached }
}

const run = Effect.fnUntraced(function* (world: World, { cut, end }: Round) {
  const { cluster, findings, network, sim } = world
  const names = world.names.slice(0, 3)
  for (const name of names) world.start(name)
  const leaseId = drawLeaseId(sim.numbers)
  const grant = (ttlMillis: number) => Leases.use((leases) => leases.grant({ leaseId, ttlMillis }))
  yield* world.until(() => world.up.length === 3, "a beginning")
  yield* atLeader(world, grant(end === "expiry" ? ttlMillis : 10 * waitMillisMax))
  const follower = world.pick(names.filter((name) => name !== cluster.leader()))!
  const cutOff = () => network.isolate(network.idOf(follower)!)

  let join = cut === "before the write" ? cutOff() : undefined
  const { entries, revision } = yield* joinLine(world, leaseId)
  const hasLine = (name: string) => cluster.applier(name).revision >= revision
  if (join === undefined) yield* world.until(() => names.every(hasLine), "the line everywhere")
  let mayBeGone = false
  const waitFor = Effect.fnUntraced(function* (name: string, entry: KeyedValue, millis: number) {
    yield* Effect.sleep(millis)
    // A simulated node has no front that catches up first, so it would take its lag for a restore.
    const gone = Watch.use(({ changes, keep }) =>
      LockQueue.gone(
        { keep, changes: (wait) => changes({ ...wait, isResumed: false }) },
        entry,
        revision
      )
    )
    const answer = yield* world.call(name, Effect.provide(gone, Logger.layer([])), waitMillisMax)
    const isWoken = answer !== "lost" && Exit.isSuccess(answer)
    findings.expect(isWoken, "lock", () => `a waiter at ${name} sleeps, although its key has gone`)
    findings.expect(mayBeGone, "lock", () => `a waiter at ${name} wakes, although its key is there`)
  })
  // Some waits begin long before the end, and the others race it.
  const endMillis = 100
  const waits = names.flatMap((name) =>
    entries.flatMap((entry) =>
      [0, endMillis + sim.numbers.below(60)].map((millis) => waitFor(name, entry, millis))
    )
  )
  const fibers = yield* Effect.forEach(waits, (wait) => Effect.forkChild(wait))
  yield* atLeader(world, Kv.put("other", "value"))
  yield* Effect.sleep(endMillis)
  if (cut === "before the end") join = cutOff()
  mayBeGone = true
  yield* endLine(world, end, leaseId, entries)
  if (join !== undefined) {
    yield* outrunLog(world)
    join()
  }
  yield* Fiber.joinAll(fibers)
  if (world.disk(follower).generation > 0) findings.reach("snapshotInstalled")
  for (const name of names) {
    const isOff = cluster.applier(name).history === undefined
    findings.expect(isOff, "watch", () => `${name} keeps a history`)
  }
})

/** Writes three keys under one lease. Returns them with the revision of a read that shows them. */
const joinLine = Effect.fnUntraced(function* (world: World, lease: LeaseId) {
  const value = Buffer.from("value")
  const keys = ["a", "b", "c"].map((name) => Buffer.from(`line/${name}`))
  const onSuccess = keys.map((key) => ({ _tag: "Put", key, value, lease }) as const)
  const write = KvStore.use((store) => store.txn({ compares: [], onSuccess, onFailure: [] }))
  const revision: Revision = (yield* atLeader(world, write)).revision
  const entries = keys.map((key) => ({ key, value, revision, createRevision: revision }))
  return { entries, revision }
})

/** Returns once the leader has applied the end. */
const endLine = Effect.fnUntraced(function* (
  world: World,
  end: Round["end"],
  leaseId: LeaseId,
  entries: ReadonlyArray<KeyedValue>
) {
  switch (end) {
    case "expiry":
      while ((yield* atLeader(world, Kv.count({ prefix: "line/" }))) > 0) yield* Effect.sleep(50)
      return
    case "revocation":
      return yield* atLeader(
        world,
        Leases.use((leases) => leases.revoke(leaseId))
      )
    case "range delete":
      return yield* atLeader(world, Kv.deleteRange({ prefix: "line/" }))
    case "overwrite":
      for (const { key } of entries) yield* atLeader(world, Kv.put(key, "without a lease"))
  }
})

/** Writes until the leader has dropped the entries that the follower lacks. */
const outrunLog = Effect.fnUntraced(function* (world: World) {
  const { cluster } = world
  const statusOf = () => cluster.engine(cluster.leader() ?? "n1").status()
  const lastNeeded = statusOf().lastIndex + settings.compactionTailEntries
  while (statusOf().firstIndex <= lastNeeded) yield* atLeader(world, Kv.put("other", "value"))
})

/** Repeats a call until it succeeds. */
const atLeader = Effect.fnUntraced(function* <A, E>(
  world: World,
  call: Effect.Effect<A, E, NodeServices>
) {
  while (true) {
    yield* world.until(() => world.cluster.readyLeader() !== undefined, "a leader")
    const answer = yield* world.call(world.cluster.readyLeader()!, call)
    if (answer !== "lost" && Exit.isSuccess(answer)) return answer.value
    yield* Effect.sleep(20)
  }
})
