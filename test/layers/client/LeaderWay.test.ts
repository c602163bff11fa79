/** Which node gets a client's calls, over scripted connections and in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { ConnectionLost, EndpointUnreachable } from "../../../src/domain/server/api/Errors.ts"
import * as Target from "../../../src/domain/server/api/Target.ts"
import type * as RpcConnection from "../../../src/layers/base/wire/Connection.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import * as LeaderWay from "../../../src/layers/client/LeaderWay.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { serve } from "../../support/StubNode.ts"

/** Connects a client to nodes that are named by their member ids. It begins at the first endpoint. */
const connect = Effect.fnUntraced(function* (...endpoints: ReadonlyArray<string>) {
  const cluster = {
    leader: 3,
    unreachable: new Set<number>(),
    foreign: new Set<number>(),
    dialled: [] as Array<number>,
    open: new Set<number>(),
    statusCount: 0,
    /** The members whose answers wait behind a transfer. */
    busy: new Set<number>()
  }
  const open: typeof RpcConnection.open = Effect.fnUntraced(function* (endpoint: string) {
    const memberId = Number(endpoint.at(-1))
    cluster.dialled.push(memberId)
    if (cluster.unreachable.has(memberId)) {
      return yield* new EndpointUnreachable({ endpoint, cause: "refused" })
    }
    cluster.open.add(memberId)
    yield* Effect.addFinalizer(() => Effect.sync(() => cluster.open.delete(memberId)))
    const AdminStatus = () =>
      Effect.sync(() => {
        cluster.statusCount += 1
        const role = memberId === cluster.leader ? "Leader" : "Follower"
        const clusterId = cluster.foreign.has(memberId) ? "other" : "own"
        return { memberId, role, clusterId, leader: cluster.leader }
      }).pipe(Effect.tap(() => (cluster.busy.has(memberId) ? Effect.never : Effect.void)))
    const connection: RpcConnection.RpcConnection = {
      endpoint,
      ask: (call) => call({ AdminStatus, memberId } as never) as never,
      traffic: { bytes: () => 0, isTransferring: () => cluster.busy.has(memberId) },
      isAnswering: () => true,
      answers: Effect.void,
      silence: Effect.never,
      ended: Effect.never,
      isOpen: () => cluster.open.has(memberId)
    }
    return connection
  })
  const targets = endpoints.map((text) => Target.parse(text)!)
  const way = yield* Endpoints.make(targets, { open })
  const leaderWay = yield* LeaderWay.make(way, targets, { open })
  const idOf = (node: unknown) => (node as { readonly memberId: number }).memberId
  /** Returns the member that got the call, once `work` has finished. */
  const call = <E>(work: Effect.Effect<unknown, E> = Effect.void) =>
    leaderWay.ask("never", (node) => Effect.as(work, idOf(node)))
  /** Makes one call a second, and returns the members that got them, without repetitions. */
  const callFor = Effect.fnUntraced(function* (seconds: number) {
    const members: Array<number> = []
    for (let second = 0; second < seconds; second++) {
      const member = yield* call()
      if (members.at(-1) !== member) members.push(member)
      yield* TestClock.adjust(1_000)
    }
    return members
  })
  const home = way.ask("never", (node) => Effect.succeed(idOf(node)))
  return { cluster, call, callFor, home, way }
})

const three = connect("n:1", "n:2", "n:3")
const start = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.forkChild(effect, { startImmediately: true })

describe("a client that first connects to a follower", () => {
  it.effect(
    "finds the leader and sends the calls that need a leader there, while other requests stay at the follower",
    () =>
      Effect.gen(function* () {
        const { callFor, cluster, home } = yield* three
        assert.deepStrictEqual(yield* callFor(60), [1, 3])
        assert.strictEqual(yield* home, 1)
        assert.deepStrictEqual(cluster.dialled, [1, 2, 3])
        assert.deepStrictEqual([...cluster.open], [1, 3])
      })
  )

  it.effect(
    "does not fall back to a failed leader to which its other requests have moved too",
    () =>
      Effect.gen(function* () {
        const { call, callFor, home, way } = yield* three
        const fail = Effect.fail(new ConnectionLost({ endpoint: "n", cause: "cut" }))
        yield* callFor(2)
        while ((yield* home) !== 3) yield* Effect.ignore(way.ask("never", () => fail))
        yield* Effect.ignore(call(fail))
        assert.strictEqual(yield* call(), 1)
      })
  )

  it.effect("stays with a leader whose status waits behind the client's own transfer", () =>
    Effect.gen(function* () {
      const { callFor, cluster } = yield* three
      yield* callFor(2)
      cluster.busy.add(3)
      assert.deepStrictEqual(yield* callFor(60), [3])
    })
  )

  it.effect("does not search for the leader while it has no calls to send", () =>
    Effect.gen(function* () {
      const { cluster } = yield* three
      yield* TestClock.adjust(60_000)
      assert.deepStrictEqual([cluster.statusCount, cluster.dialled], [0, [1]])
    })
  )

  it.effect(
    "moves its calls to each new leader, even if that leader is the node to which it first connected",
    () =>
      Effect.gen(function* () {
        const { callFor, cluster } = yield* three
        yield* callFor(2)
        cluster.leader = 2
        assert.deepStrictEqual(yield* callFor(10), [3, 2])
        cluster.leader = 1
        assert.deepStrictEqual(yield* callFor(10), [2, 1])
        assert.deepStrictEqual([...cluster.open], [1])
      })
  )

  it.effect("never dials the leader if the leader is not among its configured endpoints", () =>
    Effect.gen(function* () {
      const { callFor, cluster } = yield* connect("n:1", "n:2")
      assert.deepStrictEqual(yield* callFor(30), [1])
      assert.notInclude(cluster.dialled, 3)
      assert.deepStrictEqual([...cluster.open], [1])
    })
  )

  it.effect(
    "stays at the follower while the leader is unreachable, and dials the leader less and less often",
    () =>
      Effect.gen(function* () {
        const { callFor, cluster } = yield* three
        cluster.unreachable.add(3)
        assert.deepStrictEqual(yield* callFor(100), [1])
        assert.lengthOf(
          cluster.dialled.filter((member) => member === 3),
          4
        )
        cluster.unreachable.clear()
        assert.deepStrictEqual(yield* callFor(80), [1, 3])
      })
  )

  it.effect("does not move to the leader of another cluster", () =>
    Effect.gen(function* () {
      const { callFor, cluster } = yield* three
      cluster.foreign.add(3)
      assert.deepStrictEqual(yield* callFor(20), [1])
    })
  )

  it.effect(
    "stays at the follower's Unix socket if the leader's endpoint is a network address",
    () =>
      Effect.gen(function* () {
        const { callFor } = yield* connect("/data/1", "n:3")
        assert.deepStrictEqual(yield* callFor(20), [1])
      })
  )

  it.effect("returns to that follower at once when its connection to the leader fails", () =>
    Effect.gen(function* () {
      const { call, callFor, cluster } = yield* three
      yield* callFor(2)
      const lost = new ConnectionLost({ endpoint: "n:3", cause: "it was closed" })
      assert.strictEqual(yield* Effect.flip(call(Effect.fail(lost))), lost)
      cluster.unreachable.add(3)
      assert.deepStrictEqual(yield* callFor(20), [1])
      assert.deepStrictEqual([...cluster.open], [1])
    })
  )

  it.effect(
    "delays its first call to the leader until an earlier call at the follower has ended, so that the calls keep their order",
    () =>
      Effect.gen(function* () {
        const { call } = yield* three
        const gate = yield* Deferred.make<void>()
        const first = yield* start(call(Deferred.await(gate)))
        yield* TestClock.adjust(100)
        const second = yield* start(call())
        yield* TestClock.adjust(100)
        assert.isUndefined(second.pollUnsafe())
        yield* Deferred.succeed(gate, undefined)
        assert.deepStrictEqual([yield* Fiber.join(first), yield* Fiber.join(second)], [1, 3])
      })
  )

  it.effect(
    "keeps its connection to a former leader open until the last call on that connection has ended",
    () =>
      Effect.gen(function* () {
        const { call, callFor, cluster } = yield* three
        yield* callFor(2)
        const gate = yield* Deferred.make<void>()
        const slow = yield* start(call(Deferred.await(gate)))
        cluster.leader = 2
        yield* TestClock.adjust(10_000)
        assert.strictEqual(yield* call(), 2)
        assert.isTrue(cluster.open.has(3))
        yield* Deferred.succeed(gate, undefined)
        assert.strictEqual(yield* Fiber.join(slow), 3)
        yield* TestClock.adjust(1)
        assert.isFalse(cluster.open.has(3))
      })
  )

  it.live("sends puts and linearizable gets to the leader, but stale reads to the follower", () =>
    Effect.gen(function* () {
      const nodeStatus = () => ({ role: "Follower", leader: 2 }) as never
      const follower = yield* serve({ beforeWrite: Effect.void, memberId: 1, nodeStatus })
      let leaderWriteCount = 0
      const leader = yield* serve({
        beforeWrite: Effect.asVoid(Effect.sync(() => leaderWriteCount++))
      })
      const [key, value] = [Buffer.from("k"), Buffer.from("v")]
      yield* Effect.gen(function* () {
        const kv = yield* KvStore
        while (leaderWriteCount === 0) yield* kv.put(Buffer.from("other"), value)
        // The stubs replicate nothing, so only the leader has this key.
        yield* kv.put(key, value)
        assert.isDefined(yield* kv.get(key))
        assert.isUndefined(yield* kv.get(key, { stale: true }))
      }).pipe(
        Effect.provide(SealogClient.layer({ endpoints: [follower, leader].map(Target.format) }))
      )
    })
  )
})
