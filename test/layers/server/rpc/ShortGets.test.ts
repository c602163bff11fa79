/** SPEC §9: a single get gets the same answer on the short way as on the ordinary way. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { NodeName } from "../../../../src/domain/Ids.ts"
import type { Caller } from "../../../../src/domain/membership/access/Caller.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { flip } from "../../../support/FlippedRows.ts"
import { founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { text } from "../../../support/NodeCalls.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { type SeededNumbers, seededNumbers } from "../../../support/SeededNumbers.ts"
import { type Get, type Scene, setUp, shop } from "./BothWays.ts"

const operator: Caller = { _tag: "Operator" }
const anybody: Caller = { _tag: "Anybody" }
const large = "x".repeat(20_000)

const answered = (gets: ReadonlyArray<Get>) =>
  Effect.andThen(
    settled,
    until(() => gets.every(({ outcome }) => outcome !== undefined))
  )

const put = (scene: Scene, key: string, value: string, ttl?: number) =>
  inTime(scene.at(scene.leader, Kv.put(key, value, { ttl })))

/** Sends the same get both ways, each on a new connection. */
function send(scene: Scene, name: string, key: string, { caller = shop, withExpiry = false } = {}) {
  const connections = [scene.connect(name, caller), scene.connectOrdinary(name, caller)]
  const gets = connections.map(({ get }) => get(key, { withExpiry })) as [Get, Get]
  /** Waits for both answers, compares them, and returns the answer of the first connection. */
  const compared = Effect.map(answered(gets), () => {
    expect(gets[0].outcome, `${key} at ${name}`).toBe(gets[1].outcome)
    expect(gets[1].way).toBe("ordinary")
    return gets[0]
  })
  return { compared, connections, gets }
}

/** Writes random keys, and compares concurrent gets of all kinds of callers at all members. */
const wander = Effect.fnUntraced(function* (scene: Scene, { below }: SeededNumbers) {
  const pick = <A>(values: ReadonlyArray<A>) => values[below(values.length)]!
  const keys = ["shop/1", "shop/2", "shop/3", "other"]
  let shortCount = 0
  for (let step = 0; step < 3; step++) {
    const value = pick([`v${step}`, `v${step}`, "", large])
    yield* put(scene, pick(keys), value, pick([undefined, 3_600_000]))
    if (below(3) === 0) yield* inTime(scene.at(scene.leader, Kv.delete(pick(keys))))
    const pairs = Array.from({ length: 8 }, () =>
      send(scene, pick(founders), pick(keys), {
        caller: pick([shop, shop, operator, anybody]),
        withExpiry: below(2) === 0
      })
    )
    for (const { compared } of pairs) if ((yield* compared).way === "short") shortCount += 1
  }
  expect(shortCount).toBeGreaterThan(0)
})

/** Delays all Raft messages, so that a get waits for its confirmation. */
const slowDown = ({ cluster }: Scene) => {
  cluster.network.fate = () => [50]
}

const expectOutcome = (pair: ReturnType<typeof send>, outcome: RegExp, way: Get["way"]) =>
  Effect.map(pair.compared, (get) =>
    expect(get).toMatchObject({ outcome: expect.stringMatching(outcome), way })
  )

/** Each case begins with the key `shop/k` stored, and gets a random member. */
const cases: Record<string, (scene: Scene, name: string) => Generator<unknown, void>> = {
  *"its client is revoked before or while it waits"(scene, name) {
    slowDown(scene)
    const waiting = send(scene, name, "shop/k")
    yield* settled
    scene.access.grants = new Map()
    yield* expectOutcome(waiting, /^failed AccessDenied/, "ordinary")
    yield* expectOutcome(send(scene, name, "shop/k"), /^failed AccessDenied/, "ordinary")
  },
  *"a local user asks a cluster without clients, which is open or closed"(scene, name) {
    scene.access.grants = new Map()
    yield* expectOutcome(send(scene, name, "shop/k", { caller: anybody }), /^found K/, "short")
    scene.access.isClosed = true
    const closed = send(scene, name, "shop/k", { caller: anybody })
    yield* expectOutcome(closed, /^failed AccessDenied/, "ordinary")
  },
  *"its key is overdue, and the sweep has not deleted it yet"(scene, name) {
    yield* put(scene, "shop/k", "K", 60_000)
    yield* expectOutcome(send(scene, name, "shop/k"), /^found K/, "short")
    scene.clock.offsetMillis = 3_600_000
    const { outcome, way } = yield* send(scene, name, "shop/k").compared
    expect([outcome, way]).toEqual([expect.stringMatching(/^failed LeaderNotReady/), "ordinary"])
    yield* inTime(Effect.sleep(3_000))
    yield* expectOutcome(send(scene, name, "shop/k"), /^absent/, "short")
  },
  *"its row is damaged at one member, and then at all"(scene, name) {
    const { cluster } = scene
    const { revision } = cluster.applier(scene.leader)
    yield* until(() => founders.every((each) => cluster.applier(each).revision === revision))
    yield* cluster.on(name, flip("kv", "shop/k"))
    const [damaged, intact] = ["shop/k", "shop/none"].map((key) =>
      send(scene, name, key, { caller: operator })
    )
    yield* expectOutcome(damaged!, /^found K/, "ordinary")
    yield* expectOutcome(intact!, /^absent/, "short")
    for (const other of founders) if (other !== name) yield* cluster.on(other, flip("kv", "shop/k"))
    const lost = send(scene, name, "shop/k", { caller: operator })
    yield* expectOutcome(lost, /^failed ValueCorrupted/, "ordinary")
  },
  *"its member is a deposed leader"(scene) {
    const { at, cluster, leader } = scene
    const id = cluster.memberId(leader)
    cluster.network.fate = ({ from, to }) => (from === id || to === id ? [] : [0])
    const pair = send(scene, leader, "shop/k")
    yield* until(() => ![leader, undefined].includes(cluster.readyLeader()))
    yield* inTime(at(cluster.readyLeader()!, Kv.put("shop/k", "new")))
    yield* expectOutcome(pair, /^failed NotLeader/, "ordinary")
  },
  *"its member was removed"(scene) {
    const { at, cluster, followers, leader } = scene
    const [name] = followers
    const removal = ClusterAdmin.use(({ remove }) => remove(name as NodeName))
    yield* inTime(at(leader, removal))
    yield* until(() => cluster.engine(name).isRemoved())
    const [client, own] = [shop, operator].map((caller) => send(scene, name, "shop/k", { caller }))
    yield* expectOutcome(client!, /^refused NotLeader/, "ordinary")
    yield* expectOutcome(own!, /^failed NotLeader/, "ordinary")
  },
  *"its member halts before or while it waits"(scene, name) {
    slowDown(scene)
    const waiting = send(scene, name, "shop/k")
    yield* settled
    yield* Deferred.die(scene.halts.get(name)!, new Error("a bug"))
    yield* expectOutcome(waiting, /^failed NodeStopped/, "ordinary")
    yield* expectOutcome(send(scene, name, "shop/k"), /^failed NodeStopped/, "ordinary")
  },
  *"it is cancelled, or its connection ends, beside another get"(scene, name) {
    slowDown(scene)
    const [cancelled, closed, kept] = [1, 2, 3].map(() => send(scene, name, "shop/k"))
    yield* settled
    for (const get of cancelled!.gets) get.cancel()
    for (const connection of closed!.connections) yield* connection.close
    yield* expectOutcome(kept!, /^found K/, "short")
    yield* inTime(Effect.sleep(1_000))
    expect([...cancelled!.gets, ...closed!.gets].filter(({ way }) => way)).toEqual([])
  },
  *"its client has stopped reading"(scene, name) {
    const pair = send(scene, name, "shop/k")
    for (const connection of pair.connections) connection.setReading(false)
    yield* inTime(Effect.sleep(1_000))
    expect(pair.gets.filter(({ way }) => way)).toEqual([])
    for (const connection of pair.connections) connection.setReading(true)
    yield* expectOutcome(pair, /^found K/, "ordinary")
  },
  *"its member begins to shut down before or after it arrives"(scene, name) {
    slowDown(scene)
    const waiting = send(scene, name, "shop/k")
    const draining = yield* start(scene.drain(name))
    yield* expectOutcome(send(scene, name, "shop/k"), /^refused NodeStopped/, "ordinary")
    yield* expectOutcome(waiting, /^found K/, "short")
    yield* inTime(Fiber.join(draining))
  }
}

describe("a single get has the same answer on the short way and the ordinary way", () => {
  const seeds = Array.from({ length: seedCount({ few: 1, all: 3 }) }, (_, at) => at)
  it.effect.each(
    Object.keys(cases).flatMap((title) => seeds.map((seed) => [title, seed] as const))
  )("under random writes, and when %s (seed %i)", ([title, seed]) =>
    Effect.gen(function* () {
      const numbers = seededNumbers(1_000 * seed + title.length)
      const scene = yield* setUp()
      yield* wander(scene, numbers)
      yield* put(scene, "shop/k", "K")
      yield* cases[title]!(scene, founders[numbers.below(3)]!)
    })
  )
})

describe("the short way", () => {
  /** Records the keys of each call of `getAll`. */
  const observed = Effect.fnUntraced(function* (settings = {}) {
    const calls: Array<Array<string>> = []
    const scene = yield* setUp({
      settings,
      wrap: (getAll) => (keys, options) => {
        calls.push(keys.map(String))
        return keys.some((key) => `${key}` === "shop/bug")
          ? Effect.die("a bug")
          : getAll(keys, options)
      }
    })
    const get = (key: string, caller = shop) => scene.connect(scene.leader, caller).get(key)
    return { ...scene, calls, get }
  })

  it.effect(
    "passes the gets of one turn to a program's wrapper in one call, and counts each get",
    () =>
      Effect.gen(function* () {
        const { calls, cluster, get, leader } = yield* observed()
        const { counters } = Context.get(cluster.services(leader), Telemetry)
        const { reads } = counters
        const gets = [get("shop/1"), get("other", operator), get("shop/1")]
        yield* answered(gets)
        expect(gets.map(({ way }) => way)).toEqual(["short", "short", "short"])
        expect(calls).toEqual([["shop/1", "other", "shop/1"]])
        expect(counters.reads - reads).toBe(3)
      })
  )

  it.effect("never adds a get to a batch that has already asked for its confirmation", () =>
    Effect.gen(function* () {
      const scene = yield* observed()
      slowDown(scene)
      const first = scene.get("shop/1")
      yield* settled
      yield* answered([first, scene.get("shop/2")])
      expect(scene.calls).toEqual([["shop/1"], ["shop/2"]])
    })
  )

  it.effect("reads at most 256 gets in one batch", () =>
    Effect.gen(function* () {
      const { calls, get } = yield* observed()
      yield* answered(Array.from({ length: 600 }, () => get("shop/1")))
      expect(calls.map(({ length }) => length)).toEqual([256, 256, 88])
    })
  )

  it.effect("still answers the other gets of a batch if one get causes a defect", () =>
    Effect.gen(function* () {
      const { get } = yield* observed()
      const gets = [get("shop/1"), get("shop/bug")]
      yield* answered(gets)
      expect(gets.map(({ outcome }) => outcome)).toEqual(["absent", "defect a bug"])
    })
  )

  it.effect("counts a get against its client's share until it is answered or cancelled", () =>
    Effect.gen(function* () {
      const scene = yield* observed({ clientRequestsMax: 8 })
      slowDown(scene)
      for (let round = 0; round < 2; round++) {
        const [cancelled, kept, refused] = [1, 2, 3].map(() => scene.get("shop/1"))
        cancelled!.cancel()
        const gets = [kept!, refused!, scene.get("shop/1")]
        yield* answered(gets)
        expect(gets.map(({ outcome }) => outcome)).toEqual([
          "absent",
          "refused TooManyProposals",
          "absent"
        ])
      }
    })
  )

  it.effect("makes a shutdown wait for a get, but not for a cancelled get", () =>
    Effect.gen(function* () {
      const scene = yield* observed()
      slowDown(scene)
      const get = scene.get("shop/1")
      const draining = yield* start(scene.drain(scene.leader))
      yield* settled
      expect(draining.pollUnsafe()).toBeUndefined()
      get.cancel()
      yield* settled
      expect(draining.pollUnsafe()).toBeDefined()
    })
  )

  it.effect("gives up a long wait, and the ordinary way then answers", () =>
    Effect.gen(function* () {
      const scene = yield* observed()
      scene.cluster.network.fate = () => [200]
      const get = scene.get("shop/1")
      yield* answered([get])
      expect(get).toMatchObject({ outcome: "absent", way: "ordinary" })
    })
  )

  it.effect(
    "reads only one in 33 large values of a connection twice, and is then tried again",
    () =>
      Effect.gen(function* () {
        const scene = yield* observed()
        yield* put(scene, "shop/large", large)
        const { get } = scene.connect(scene.leader)
        for (let count = 0; count < 33; count++) yield* answered([get("shop/large")])
        expect(scene.calls).toHaveLength(34)
        const small = get("shop/1")
        yield* answered([small])
        expect(small.way).toBe("short")
      })
  )

  it.effect("leaves a stale get to the ordinary way, and refuses the id of a waiting get", () =>
    Effect.gen(function* () {
      const scene = yield* observed()
      const { get, receive } = scene.connect(scene.leader)
      const gets = [get("shop/1"), get("shop/1", { stale: true })]
      expect(receive({ _tag: "Gets", id: 1, keys: [text("shop/2")], stale: false })).toBe(false)
      yield* answered(gets)
      expect(gets.map(({ way }) => way)).toEqual(["short", "ordinary"])
    })
  )
})
