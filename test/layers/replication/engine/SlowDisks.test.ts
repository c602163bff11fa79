/** SPEC §9: slow disks elect a leader and keep it, and a member whose disk hangs sends its clients away. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as NodeMemory from "../../../../src/layers/node/NodeMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import * as ClientChoice from "../../../../src/services/server/ClientChoice.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { elected, founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { LogLines } from "../../../support/LogLines.ts"

const hangs = Number.POSITIVE_INFINITY

/** The milliseconds that a commit takes. A change also applies to the commit that waits. */
class SlowDisk extends MemoryDisk {
  millis = { log: 0, state: 0, stage: 0 }

  wait(part: "log" | "state" | "stage", waitedMillis = 0): Effect.Effect<void> {
    return Effect.suspend(() =>
      waitedMillis >= this.millis[part]
        ? Effect.void
        : Effect.andThen(Effect.sleep(50), this.wait(part, waitedMillis + 50))
    )
  }
}

const stores: typeof NodeMemory.stores = (options) => {
  const disk = options.disk as SlowDisk
  const log = Effect.map(RaftLogStore, (store) => ({
    ...store,
    persist: (write) => Effect.andThen(disk.wait("log"), store.persist(write))
  }))
  const state = Effect.map(StateStore, (store) => ({
    ...store,
    room: Effect.andThen(disk.wait("state"), store.room),
    stage: Effect.andThen(disk.wait("stage"), store.stage)
  }))
  return Layer.provideMerge(
    Layer.merge(Layer.effect(RaftLogStore, log), Layer.effect(StateStore, state)),
    NodeMemory.stores(options)
  )
}

const key = Buffer.from("key")
const put = KvStore.use((store) => store.put(key, key))
const get = (stale = false) => KvStore.use((store) => store.get(key, { stale }))
const withOthers = Effect.provideService(ClientChoice.Current, { hasOthers: true })

const setUp = Effect.fnUntraced(function* (seed = 1, settings = {}) {
  const lines = new LogLines()
  const makeDisk = () => new SlowDisk()
  const parts = yield* elected({ loggers: [lines.logger], makeDisk, seed, settings, stores })
  const { at, cluster, leader } = parts
  const slow = (names: ReadonlyArray<string>, millis: number, part = "log") => {
    for (const name of names) (cluster.disk(name) as SlowDisk).millis[part] = millis
  }
  yield* Effect.addFinalizer(() =>
    Effect.suspend(() => {
      for (const part of ["log", "state", "stage"]) slow(founders, 0, part)
      return TestClock.adjust(100)
    })
  )
  yield* inTime(at(leader, put))
  const statusOf = (name: string) => Context.get(cluster.services(name), NodeStatus).read()
  /** The members that were left behind during any `pass`. */
  const sentAway = new Set<string>()
  const pass = Effect.fnUntraced(function* (millis: number) {
    for (let passed = 0; passed < millis; passed += 50) {
      yield* Effect.andThen(TestClock.adjust(50), settled)
      for (const name of cluster.openNames) if (statusOf(name).isDiskStuck) sentAway.add(name)
    }
  })
  const written = { count: 0 }
  const writeAt = (name: string) =>
    Effect.tap(at(name, put), () => Effect.sync(() => written.count++)).pipe(
      Effect.ignore,
      Effect.andThen(Effect.sleep(200)),
      Effect.forever,
      Effect.forkScoped
    )
  const term = () =>
    Math.max(...cluster.openNames.map((name) => cluster.engine(name).status().term))
  return { ...parts, lines, pass, sentAway, slow, statusOf, term, writeAt, written }
})

describe.each([1_200, 4_000])("with commits of %i ms", (millis) => {
  it.effect.each([1, 2, 3].flatMap((seed) => [1, 2].map((slowCount) => ({ seed, slowCount }))))(
    "the survivors of a leader elect another, and keep it: $slowCount slow, seed $seed",
    ({ seed, slowCount }) =>
      Effect.gen(function* () {
        const { cluster, crash, followers, leader, pass, slow, term, writeAt, written } =
          yield* setUp(seed)
        const before = term()
        slow(followers.slice(0, slowCount), millis)
        yield* crash(leader)
        yield* until(() => cluster.readyLeader() !== undefined, 10 * millis)
        const elected = term()
        expect(elected - before).toBeLessThanOrEqual(4)
        yield* writeAt(cluster.readyLeader()!)
        yield* pass(10 * millis)
        expect(term()).toBe(elected)
        expect(written.count).toBeGreaterThan(3)
      })
  )

  it.effect("a leader hands over beside a writer, in one election", () =>
    Effect.gen(function* () {
      const { cluster, followers, leader, pass, slow, term, writeAt } = yield* setUp()
      const before = term()
      slow(founders, millis)
      yield* writeAt(leader)
      yield* pass(2.5 * millis)
      yield* inTime(cluster.engine(leader).transferLeadership(cluster.memberId(followers[0])))
      expect([cluster.leader(), term()]).toEqual([followers[0], before + 1])
    })
  )

  it.effect.each([
    { name: "all disks are slow", shares: [1, 1, 1] },
    { name: "only its own disk is fast", shares: [0, 1, 1] },
    { name: "its own disk is the slowest of the slow", shares: [1, 0.5, 0.6] }
  ])("a leader stays, and no member sends clients away, if $name", ({ shares }) =>
    Effect.gen(function* () {
      const { followers, leader, pass, sentAway, slow, term, writeAt, written } = yield* setUp()
      const before = term()
      for (const [at, name] of [leader, ...followers].entries()) slow([name], shares[at]! * millis)
      yield* writeAt(leader)
      yield* pass(10 * millis)
      expect({ term: term(), sentAway: [...sentAway] }).toEqual({ term: before, sentAway: [] })
      expect(written.count).toBeGreaterThan(3)
    })
  )
})

it.effect.each([1, 2, 3])(
  "a follower's earlier stall does not delay the election once the leader's connections close: seed %i",
  (seed) =>
    Effect.gen(function* () {
      const { at, cluster, crash, followers, leader, pass, slow } = yield* setUp(seed)
      const from = cluster.memberId(leader)
      slow([followers[0]], 5_000)
      yield* inTime(at(leader, put))
      yield* pass(5_100)
      slow(founders, 0)
      yield* crash(leader)
      for (const to of followers.map((name) => cluster.memberId(name)))
        cluster.network.stationAt({ from, to })!.receiver.unreachable(from)
      yield* until(() => cluster.readyLeader() !== undefined, 4_500)
    })
)

it.effect.each(["log", "state"])(
  "a follower that is steadily slow under its %s stays ready, and answers",
  (part) =>
    Effect.gen(function* () {
      const { at, followers, leader, pass, sentAway, slow, writeAt } = yield* setUp()
      slow([followers[0]], 3_000, part)
      yield* writeAt(leader)
      yield* pass(4_000)
      sentAway.clear()
      const reading = yield* start(at(followers[0], withOthers(get())))
      yield* pass(15_000)
      expect([...sentAway]).toEqual([])
      expect(yield* Fiber.join(reading)).toMatchObject({ value: key })
    })
)

describe.each([
  { role: "follower", part: "log" },
  { role: "follower", part: "state" },
  { role: "leader", part: "log" },
  { role: "leader", part: "state" }
])("a $role whose disk hangs under its $part", ({ part, role }) => {
  const hung = Effect.gen(function* () {
    const parts = yield* setUp()
    const { at, followers, leader, slow, writeAt } = parts
    const name = role === "leader" ? leader : followers[0]
    const leaseId = "1".repeat(32) as LeaseId
    const grant = Leases.use((leases) => leases.grant({ leaseId, ttlMillis: 10_000 }))
    yield* inTime(at(name, grant))
    slow([name], hangs, part)
    yield* writeAt(followers[1])
    yield* parts.pass(100)
    return { ...parts, name, renew: Leases.use((leases) => leases.keepAlive(leaseId)) }
  })

  it.effect("refuses the reads of clients, and is unready, until the disk returns", () =>
    Effect.gen(function* () {
      const { at, lines, name, pass, sentAway, slow, statusOf } = yield* hung
      const detail = expect.stringContaining(`the disk that holds this node's ${part}`)
      const refusal = { _tag: "NotLeader", message: detail }
      const read = Effect.flip(at(name, withOthers(get())))
      expect(yield* inTime(read, 4_500)).toMatchObject(refusal)
      const own = yield* start(at(name, get()))
      yield* pass(5_000)
      expect(statusOf(name).unready).toEqual({ reason: "NoLeader", detail })
      expect(yield* inTime(read, 0)).toMatchObject(refusal)
      expect(yield* at(name, withOthers(get(true)))).toMatchObject({ value: key })
      expect(lines.of("DiskWaitLong")).toMatchObject([{ disk: part }])
      slow([name], 0, part)
      expect(yield* inTime(Fiber.join(own)), "a caller without another member waits").toBeDefined()
      expect(statusOf(name).unready).toBeUndefined()
      expect(yield* inTime(at(name, withOthers(get())))).toMatchObject({ value: key })
      expect([...sentAway]).toEqual([name])
    })
  )

  it.effect("names the disk when a caller without another member has waited in vain", () =>
    Effect.gen(function* () {
      const { at, name } = yield* hung
      const { message } = yield* inTime(Effect.flip(at(name, get())))
      expect(message).toContain(`ms: the disk that holds this node's ${part}`)
      expect(message).not.toContain("may not be applied")
    })
  )

  it.effect("passes renewals and writes on in time, also after the leader has changed again", () =>
    Effect.gen(function* () {
      const { at, cluster, name, pass, renew } = yield* hung
      yield* inTime(at(name, renew), 4_500)
      for (const _ of [1, 2, 3, 4]) yield* Effect.andThen(pass(3_000), inTime(at(name, renew), 100))
      const leader = cluster.readyLeader()!
      const third = founders.find((other) => other !== name && other !== leader)!
      yield* inTime(cluster.engine(leader).transferLeadership(cluster.memberId(third)))
      yield* inTime(Effect.andThen(at(name, renew), at(name, put)), 1_000)
    })
  )
})

it.effect(
  "a slow leader that steps down passes a waiting renewal on before its next commit ends",
  () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader, pass, slow, writeAt } = yield* setUp()
      const leaseId = "1".repeat(32) as LeaseId
      yield* inTime(
        at(
          leader,
          Leases.use((leases) => leases.grant({ leaseId, ttlMillis: 10_000 }))
        )
      )
      slow([leader], hangs)
      yield* writeAt(leader)
      yield* pass(100)
      const renewal = yield* start(
        at(
          leader,
          Leases.use((leases) => leases.keepAlive(leaseId))
        )
      )
      yield* until(() => followers.some((name) => cluster.engine(name).intake()._tag === "Open"))
      slow([leader], 1_000)
      expect(yield* inTime(Fiber.join(renewal), 500)).toEqual({ ttlMillis: 10_000 })
    })
)

it.effect("a member whose disk hangs under an arriving snapshot sends its clients away", () =>
  Effect.gen(function* () {
    const parts = yield* setUp(1, { compactionEntries: 10, compactionTailEntries: 3 })
    const { at, cluster, followers, leader, lines, serve, slow, statusOf, stop } = parts
    const [name] = followers
    yield* inTime(stop(name))
    yield* inTime(Effect.replicateEffect(at(leader, put), 30))
    yield* until(() => cluster.engine(leader).status().firstIndex > 20)
    slow([name], hangs, "stage")
    yield* inTime(Effect.andThen(cluster.start(name), serve(name)))
    const refusal = yield* inTime(Effect.flip(at(name, withOthers(get()))), 7_000)
    expect(refusal.message).toContain("the disk that holds this node's state")
    expect(statusOf(name).isDiskStuck).toBe(true)
    expect(lines.of("DiskWaitLong")).toMatchObject([{ disk: "state" }])
    slow([name], 0, "stage")
    yield* until(() => !statusOf(name).isDiskStuck)
    expect(yield* inTime(at(name, withOthers(get())))).toMatchObject({ revision: 31 })
  })
)

it.effect(
  "a replaced leader gives a client's writes back early, and their retries apply once",
  () =>
    Effect.gen(function* () {
      const { at, cluster, leader, pass, slow } = yield* setUp()
      const sessionId = "2".repeat(32) as SessionId
      const putAs = (sequence: number) =>
        at(
          leader,
          withOthers(
            KvStore.use((store) => store.put(key, key, { session: { sessionId, sequence } }))
          )
        )
      yield* inTime(
        at(
          leader,
          KvStore.use((store) => store.openSession(sessionId))
        )
      )
      slow([leader], hangs)
      const appended = yield* start(Effect.flip(putAs(1)))
      yield* pass(100)
      const queued = yield* start(Effect.flip(putAs(2)))
      const withoutSession = yield* start(at(leader, withOthers(put)))
      expect(yield* inTime(Fiber.joinAll([appended, queued]), 4_500)).toMatchObject([
        { _tag: "ProposalTimedOut" },
        { _tag: "NotLeader", isLate: true }
      ])
      expect(withoutSession.pollUnsafe()).toBeUndefined()
      yield* inTime(Effect.andThen(putAs(1), putAs(2)), 500)
      slow([leader], 0)
      yield* inTime(Fiber.join(withoutSession))
      const { revision } = (yield* inTime(at(cluster.readyLeader()!, get())))!
      expect(revision, "the first put, two in the session, and one without").toBe(4)
    })
)

it.effect.each([
  { name: "all disks hang", from: 0 },
  { name: "the disks of both followers hang", from: 1 }
])("no member sends clients away while $name, and all go on afterwards", ({ from }) =>
  Effect.gen(function* () {
    const { at, followers, leader, lines, pass, sentAway, slow, writeAt } = yield* setUp()
    slow([leader, ...followers].slice(from), hangs)
    yield* writeAt(leader)
    yield* pass(60_000)
    slow(founders, 0)
    yield* pass(5_000)
    expect([...sentAway]).toEqual([])
    expect(lines.of("DiskWaitLong")).not.toEqual([])
    yield* inTime(at(followers[0], put), 500)
  })
)

it.effect("a leader whose majority hangs steps down", () =>
  Effect.gen(function* () {
    const { cluster, followers, leader, slow, writeAt } = yield* setUp()
    slow(followers, hangs)
    yield* writeAt(leader)
    yield* until(() => cluster.leader() === undefined, 13_000)
  })
)
