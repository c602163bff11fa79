/** SPEC §9: a node answers a write within one time-out of its arrival, and never proposes it later. */
import { describe, expect, it, vi } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as RpcClient from "effect/rpc/RpcClient"
import { GroupCommit } from "../../../../src/domain/replication/engine/GroupCommit.ts"
import * as Failure from "../../../../src/domain/server/api/Failure.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import {
  KekProviderNone,
  Kv,
  KvStore,
  LeaseId,
  Leases,
  Member,
  MemoryCluster,
  NodeName
} from "../../../../src/index.ts"
import * as WriteDeadline from "../../../../src/layers/base/runtime/WriteDeadline.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { text } from "../../../support/NodeCalls.ts"

const timeoutMillis = 10_000

/** Starts the call after `afterMillis`. Its fiber returns what became of it, and how long that took. */
const timed = <R>(afterMillis: number, call: Effect.Effect<unknown, unknown, R>) =>
  start(
    Effect.gen(function* () {
      yield* Effect.sleep(afterMillis)
      const startMillis = yield* Clock.currentTimeMillis
      const outcome = yield* Effect.match(call, {
        onSuccess: () => "applied",
        onFailure: (failure) => (Failure.isOpen(failure) ? "unknown" : "notApplied")
      })
      return [outcome, Math.round((yield* Clock.currentTimeMillis) - startMillis)]
    })
  )

const writeOf = (command: KvFrame.Write["command"]) => ({
  command,
  content: KvFrame.contentOf(command),
  session: undefined
})
const put = (key: string) => Kv.put(key, "v")

/** A cluster whose followers wait for a stalled leader, so that only the time-out ends a wait. */
const cluster = Effect.gen(function* () {
  const parts = yield* elected({ settings: { electionTicks: 190 } })
  const { at, cluster, leader } = parts
  return {
    ...parts,
    /** The leader's handlers, as another member reaches them. */
    node: parts.members.at(cluster.engine(leader).status().id)!,
    /** Holds the leader's engine, as a write to a stalled disk does. */
    stall: (millis: number) => start(cluster.engine(leader).betweenRounds(Effect.sleep(millis))),
    storedOf: (...keys: Array<string>) =>
      inTime(
        at(
          leader,
          Effect.filter(keys, (key) => Effect.map(Kv.getText(key), (value) => value !== undefined))
        )
      )
  }
})

describe("at a leader whose disk has stalled", () => {
  it.effect(
    "a write in the log has an unknown outcome, and the writes behind it are not applied",
    () =>
      Effect.gen(function* () {
        const { at, cluster: nodes, leader, storedOf } = yield* cluster
        nodes.disk(leader).logWriteMillis = 15_000
        const calls = [
          yield* timed(0, at(leader, put("in the log"))),
          yield* timed(1_000, at(leader, put("queued")))
        ]
        expect(yield* inTime(Fiber.joinAll(calls))).toEqual([
          ["unknown", timeoutMillis],
          ["notApplied", timeoutMillis]
        ])
        nodes.disk(leader).logWriteMillis = 0
        yield* inTime(Effect.sleep(6_000))
        expect(yield* storedOf("in the log", "queued")).toEqual(["in the log"])
      })
  )

  it.effect(
    "a write that waits for the engine is not applied after its time-out or interruption",
    () =>
      Effect.gen(function* () {
        const { at, leader, stall, storedOf } = yield* cluster
        yield* stall(15_000)
        const late = yield* timed(100, at(leader, put("late")))
        const inTimeCall = yield* timed(12_000, at(leader, put("in time")))
        expect(yield* inTime(Fiber.join(late))).toEqual(["notApplied", timeoutMillis])
        expect((yield* inTime(Fiber.join(inTimeCall)))[0]).toBe("applied")
        const stalled = yield* stall(2_000)
        yield* inTime(
          Effect.timeoutOption(Effect.delay(at(leader, put("interrupted")), 100), 1_000)
        )
        yield* inTime(Fiber.join(stalled))
        expect(yield* storedOf("late", "in time", "interrupted")).toEqual(["in time"])
      })
  )

  it.effect("a late write leaves its batch, and the other writes keep their order", () =>
    Effect.gen(function* () {
      const { at, leader, stall, storedOf } = yield* cluster
      const narrow = vi.spyOn(GroupCommit.prototype, "narrow")
      yield* Effect.addFinalizer(() => Effect.sync(() => narrow.mockRestore()))
      const { together } = yield* at(leader, Effect.service(KvStore))
      const frameOf = (key: string, value: string) =>
        together!.writeAll([writeOf({ _tag: "Put", key: text(key), value: text(value) })])
      yield* stall(3_000)
      const frames = [
        frameOf("k", "1"),
        WriteDeadline.within(1_000, frameOf("late", "v")),
        frameOf("k", "2")
      ]
      const calls = [
        yield* timed(100, Effect.all(frames, { concurrency: "unbounded" })),
        yield* timed(2_000, frameOf("k", "3"))
      ]
      yield* inTime(Fiber.joinAll(calls))
      expect(narrow.mock.results.map(({ value }) => value.flat().length)).toEqual([2])
      expect(yield* storedOf("late")).toEqual([])
      expect(yield* inTime(at(leader, Kv.getText("k")))).toBe("3")
    })
  )

  it.effect("a lease's renewal ends at the time-out", () =>
    Effect.gen(function* () {
      const { at, leader, stall } = yield* cluster
      const leases = yield* at(leader, Effect.service(Leases))
      const leaseId = LeaseId.make("a".repeat(32))
      yield* inTime(leases.grant({ leaseId, ttlMillis: 60_000 }))
      yield* stall(15_000)
      const renewal = yield* timed(100, leases.keepAlive(leaseId))
      expect(yield* inTime(Fiber.join(renewal))).toEqual(["notApplied", timeoutMillis])
      yield* inTime(Effect.sleep(6_000))
    })
  )
})

describe("a forwarded write", () => {
  it.effect("has one time-out for both nodes, and the leader's refusal reaches the caller", () =>
    Effect.gen(function* () {
      const { at, followers, members, stall, storedOf } = yield* cluster
      yield* stall(15_000)
      members.isCut = () => true
      const call = yield* timed(100, at(followers[0], put("k")))
      yield* inTime(Effect.sleep(6_000))
      members.isCut = () => false
      const [outcome, millis] = yield* inTime(Fiber.join(call))
      expect(outcome).toBe("notApplied")
      expect(millis).toBeGreaterThan(timeoutMillis - 500)
      expect(millis).toBeLessThanOrEqual(timeoutMillis)
      yield* inTime(Effect.sleep(6_000))
      expect(yield* storedOf("k")).toEqual([])
    })
  )

  it.effect("has an unknown outcome at the time-out if the leader never answers", () =>
    Effect.gen(function* () {
      const { at, followers, members } = yield* cluster
      vi.spyOn(members, "at").mockReturnValue({ KvWriteAll: () => Effect.never } as never)
      const call = yield* timed(0, at(followers[0], put("k")))
      expect(yield* inTime(Fiber.join(call))).toEqual(["unknown", timeoutMillis])
    })
  )

  it.effect.each([
    { header: "1000", millis: 1_000 },
    { header: "99999", millis: timeoutMillis },
    { header: "soon", millis: timeoutMillis }
  ])("with the header $header ends after $millis ms", ({ header, millis }) =>
    Effect.gen(function* () {
      const { node, stall } = yield* cluster
      yield* stall(11_000)
      const request = node.KvPut({ key: text("k"), value: text("v") })
      const call = yield* timed(100, RpcClient.withHeaders(request, { "sealog-timeout": header }))
      expect(yield* inTime(Fiber.join(call))).toEqual(["notApplied", millis])
      yield* inTime(Effect.sleep(11_000))
    })
  )
})

it.effect("the wait for a leader counts towards the time-out of the proposal", () =>
  Effect.gen(function* () {
    const { at, cluster, leader } = yield* elected()
    const deliver = vi.spyOn(cluster.network, "deliver").mockReturnValue(true)
    yield* until(() => cluster.readyLeader() === undefined)
    const call = yield* timed(0, at(leader, put("k")))
    yield* inTime(Effect.sleep(4_000))
    // The next leader is elected, but cannot commit the write.
    deliver.mockImplementation(function (this: typeof cluster.network, message, caller) {
      const isWrite =
        message._tag === "Append" &&
        message.entries.some(({ data }) => Buffer.from(data).includes("k"))
      return isWrite || Object.getPrototypeOf(this).deliver.call(this, message, caller)
    })
    const [, millis] = yield* inTime(Fiber.join(call))
    expect(millis).toBeGreaterThan(timeoutMillis - 500)
    expect(millis).toBeLessThanOrEqual(timeoutMillis)
  })
)

const nodeName = NodeName.make("n1")
const alone = new MemoryCluster([nodeName])

// A test clock has no pauses, so only real time tells the two kinds of deadline apart.
it.live("a pause of the node counts towards the time-out of a write from another process", () =>
  Effect.gen(function* () {
    const engine = yield* RaftEngine
    const rpc = alone.placeOf(nodeName).members.at(engine.status().id)!
    yield* put("first")
    const [isHeld, stall] = [Latch.makeUnsafe(false), Latch.makeUnsafe(false)]
    yield* start(engine.betweenRounds(Effect.andThen(isHeld.open, stall.await)))
    yield* isHeld.await
    const request = rpc.KvPut({ key: text("k"), value: text("v") })
    const call = yield* start(RpcClient.withHeaders(request, { "sealog-timeout": "1000" }))
    yield* settled
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100)
    yield* stall.open
    expect(yield* Effect.flip(Fiber.join(call))).toMatchObject({ _tag: "NotLeader", isLate: true })
    expect(yield* Kv.getText("k")).toBeUndefined()
  }).pipe(
    Effect.provide(
      Layer.provide(Member.layerKvMemory({ cluster: alone, nodeName }), KekProviderNone.layer)
    )
  )
)
