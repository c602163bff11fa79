/** SPEC §23: a time that was recorded never ends a lease before the time is over that its holder was told. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { LeaseId } from "../../../src/domain/Ids.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { NodeConfig } from "../../../src/services/node/NodeConfig.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { settled, start } from "../../support/Fibers.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready } from "../../support/NodeCalls.ts"
import { TestCluster } from "../../support/TestCluster.ts"

const idOf = (value: number) => LeaseId.make(`${value}`.padStart(32, "0"))
const grant = (id: number, ttlMillis: number) =>
  Effect.flatMap(Leases, (leases) => leases.grant({ leaseId: idOf(id), ttlMillis }))
const keep = (id: number) => Effect.flatMap(Leases, (leases) => leases.keepAlive(idOf(id)))
const list = Effect.flatMap(Leases, (leases) => leases.list)
const names = ["n1", "n2", "n3"]

const pass = Effect.fnUntraced(function* (millis: number) {
  for (let at = 0; at < millis; at += 50) {
    yield* TestClock.adjust(50)
    yield* settled
  }
})

/** Three members and their leader. */
const founded = Effect.gen(function* () {
  const cluster = new TestCluster({ founders: names })
  yield* Effect.addFinalizer(() => Effect.forEach(cluster.openNames, (name) => cluster.stop(name)))
  yield* inTime(cluster.startAll())
  yield* until(() => cluster.readyLeader() !== undefined)
  const leader = cluster.readyLeader()!
  return { cluster, leader }
})

/**
 * A leader waits for its followers, is cut off, and leads again after another one has kept lease 1 alive.
 * What it had under way it decided in its first term, and it measured the times of both leases then.
 */
const deposedAndBack = Effect.fnUntraced(function* (options: {
  readonly ttlMillis: number
  /** Until the times are recorded. */
  readonly silentMillis: number
  /** How often somebody asks while nothing is committed. */
  readonly askedTimes: number
  readonly kept: number
  readonly keptBefore: boolean
  /** Does somebody ask as soon as it leads again? */
  readonly isAskedAtOnce: boolean
}) {
  const { askedTimes, isAskedAtOnce, kept, keptBefore, silentMillis, ttlMillis } = options
  const { cluster, leader } = yield* founded
  const own = cluster.memberId(leader)
  for (const id of [1, 2, 3]) yield* inTime(cluster.on(leader, grant(id, ttlMillis)))
  yield* pass(silentMillis)
  if (keptBefore) yield* inTime(cluster.on(leader, keep(kept)))
  cluster.network.fate = ({ _tag, to }) => (to === own && _tag === "AppendResponse" ? [] : [0])
  for (const [id, millis] of [
    [2, 100],
    [2, 100],
    ...Array.from({ length: askedTimes }, () => [1, 500] as const)
  ] as const) {
    yield* start(cluster.on(leader, keep(id)))
    yield* pass(millis)
  }
  const last = cluster.engine(leader).status().lastIndex
  // It gets entries, and is not told that they are committed.
  cluster.network.fate = (message) => {
    if (message.from === own) return []
    if (message.to !== own) return [0]
    return message._tag === "Append" && message.commit < last ? [0] : []
  }
  const others = names.filter((name) => name !== leader)
  yield* until(() => others.includes(cluster.readyLeader() ?? ""))
  const next = cluster.readyLeader()!
  const third = cluster.memberId(others.find((name) => name !== next)!)
  const gone = cluster.memberId(next)
  yield* pass(500)
  const askedAt = yield* Clock.currentTimeMillis
  expect(yield* inTime(cluster.on(next, keep(kept)))).toEqual({ ttlMillis })
  yield* inTime(cluster.crash([next], () => 0))
  cluster.network.fate = ({ _tag, from }) =>
    from === gone || (from === third && (_tag === "PreVote" || _tag === "Vote")) ? [] : [0]
  // Then it measures anew before its old calls go on.
  const leads = Effect.repeat(Effect.yieldNow, {
    until: () => cluster.engine(leader).intake()._tag === "Open"
  })
  if (isAskedAtOnce) yield* start(Effect.andThen(leads, cluster.on(leader, list)))
  yield* until(() => cluster.readyLeader() === leader)
  const left = askedAt + ttlMillis - 500 - (yield* Clock.currentTimeMillis)
  expect(left, "there is some of its time left").toBeGreaterThan(0)
  yield* pass(left)
  const ids = (yield* inTime(cluster.on(leader, list))).map(({ leaseId }) => leaseId)
  expect(ids).toContain(idOf(kept))
})

describe("a lease whose remaining time was recorded in the log", () => {
  it.effect("can be renewed while the disk is too full for user writes", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* ready
      yield* grant(1, 5_000)
      disk.freeBytes = (yield* NodeConfig).freeBytesMin
      yield* pass(3_000)
      expect(yield* keep(1)).toEqual({ ttlMillis: 5_000 })
    }).pipe(Effect.provide(memoryNode({ disk })))
  })

  it.effect(
    "is renewed together with the others, in a few entries and turns of the event loop",
    () =>
      Effect.gen(function* () {
        yield* ready
        const ids = Array.from({ length: 1_100 }, (_, at) => at + 1)
        yield* Effect.forEach(ids, (id) => grant(id, 5_000), { concurrency: 256 })
        yield* pass(3_000)
        const engine = yield* RaftEngine
        const { lastIndex } = engine.status()
        const renewals = yield* start(Effect.forEach(ids, keep, { concurrency: "unbounded" }))
        let turnCount = 0
        for (; renewals.pollUnsafe() === undefined; turnCount++) yield* Effect.yieldNow
        expect(renewals.pollUnsafe()).toMatchObject({ _tag: "Success" })
        expect(turnCount).toBeLessThan(100)
        // The first renewal does not wait for others, and an entry holds 1,024 leases.
        expect(engine.status().lastIndex - lastIndex).toBeOneOf([2, 3])
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("can be renewed after the entry of an earlier renewal has failed", () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* founded
      yield* inTime(cluster.on(leader, grant(1, 30_000)))
      yield* pass(16_000)
      cluster.network.fate = (message) =>
        message._tag === "Append" && message.entries.length > 0 ? [] : [0]
      const failure = yield* inTime(Effect.flip(cluster.on(leader, keep(1))))
      expect(failure).toMatchObject({ _tag: "ProposalTimedOut" })
      cluster.network.fate = () => [0]
      expect(yield* inTime(cluster.on(leader, keep(1)))).toEqual({ ttlMillis: 30_000 })
    })
  )

  it.effect(
    "lasts its full TTL from a renewal, even under the next leader, if its `grant` call timed out and was retried",
    () =>
      Effect.gen(function* () {
        const { cluster, leader } = yield* founded
        const granting = cluster.on(leader, grant(1, 5_000))
        yield* pass(1_000)
        // Followers answer heartbeats, and take no entries yet: they take in a snapshot, say.
        cluster.network.fate = (message) =>
          message._tag === "Append" && message.entries.length > 0 ? [] : [0]
        expect(yield* inTime(Effect.flip(granting))).toMatchObject({ _tag: "ProposalTimedOut" })
        const again = yield* start(granting)
        yield* pass(500)
        cluster.network.fate = () => [0]
        yield* until(() => again.pollUnsafe() !== undefined)
        expect(again.pollUnsafe()).toMatchObject({ _tag: "Success" })
        expect(yield* inTime(cluster.on(leader, keep(1)))).toEqual({ ttlMillis: 5_000 })
        const askedAt = yield* Clock.currentTimeMillis
        yield* cluster.stop(leader)
        yield* until(() => cluster.readyLeader() !== undefined)
        yield* pass(askedAt + 4_500 - (yield* Clock.currentTimeMillis))
        expect(yield* inTime(cluster.on(cluster.readyLeader()!, list))).toHaveLength(1)
      })
  )

  it.effect(
    "does not expire early if a re-elected leader still has a renewal pending from its earlier term",
    () =>
      deposedAndBack({
        ttlMillis: 8_000,
        silentMillis: 4_500,
        askedTimes: 8,
        kept: 2,
        keptBefore: false,
        isAskedAtOnce: true
      })
  )

  it.effect(
    "does not expire early if another leader renewed it between two terms of the same leader",
    () =>
      deposedAndBack({
        ttlMillis: 5_000,
        silentMillis: 3_000,
        askedTimes: 6,
        kept: 3,
        keptBefore: true,
        isAskedAtOnce: false
      })
  )
})
