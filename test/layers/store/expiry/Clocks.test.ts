/** SPEC §28: what wrong clocks do to the keys of three members, and what they cannot do. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { NodeName } from "../../../../src/domain/Ids.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as RetrySchedule from "../../../../src/layers/client/RetrySchedule.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { KvCompare, KvOperation, KvSpan } from "../../../../src/layers/library/values/KvParts.ts"
import * as Sealog from "../../../../src/layers/node/Sealog.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import * as ClusterClock from "../../../../src/layers/store/expiry/ClusterClock.ts"
import * as WriteAdmission from "../../../../src/layers/store/WriteAdmission.ts"
import { Purger } from "../../../../src/services/encryption/Purger.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { KeyExpiry } from "../../../../src/services/store/KeyExpiry.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { start } from "../../../support/Fibers.ts"
import { founders, inTime } from "../../../support/FrontedCluster.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { text } from "../../../support/NodeCalls.ts"
import { day, pass, setUp } from "./ClockedCluster.ts"

it.effect.each([
  ["leader", day],
  ["leader", -day],
  ["follower", day]
] as const)("keys expire on time although one member's clock is wrong: %j", ([role, offset]) =>
  Effect.gen(function* () {
    const { faultOf, followers, holders, leader, offsets, on } = yield* setUp()
    const wrong = role === "leader" ? leader : followers[0]
    yield* on(wrong, Kv.put("before", "v", { ttl: 15_000 }))
    offsets[wrong] = offset
    yield* on(wrong, Kv.put("after", "v", { ttl: 15_000 }))
    yield* pass(12_000)
    for (const key of ["before", "after"]) expect(yield* on(wrong, Kv.getText(key))).toBe("v")
    expect(founders.map(faultOf)).toEqual(
      founders.map((name) => (name === wrong ? "clockWrong" : undefined))
    )
    yield* pass(4_000)
    expect([...holders("before"), ...holders("after")]).toEqual([])
  })
)

it.effect(
  "if no majority of the members' clocks agree, an expired key is not deleted, and calls that touch it fail with LeaderNotReady",
  () =>
    Effect.gen(function* () {
      const { cluster, faultOf, followers, holders, leader, offsets, on } = yield* setUp()
      yield* on(
        leader,
        Effect.all([Kv.put("token", "v", { ttl: "1 hour" }), Kv.put("a", "v"), Kv.put("b", "v")])
      )
      Object.assign(offsets, { [leader]: day, [followers[0]]: 2 * day })
      const key = text("token")
      const command = { _tag: "Delete", key } as const
      const write = { command, content: Command.encode(command), session: undefined }
      let reservedBytes = 0
      const room = {
        take: (bytes: number) =>
          Effect.sync(() => {
            reservedBytes += bytes
          }),
        settle: (bytes: number) => {
          reservedBytes = bytes
        }
      }
      const calls = KvStore.use((store) => {
        const compares = [KvCompare.exists(key)]
        const refused: ReadonlyArray<Effect.Effect<unknown, unknown, KvStore>> = [
          store.get(key, { stale: true }),
          store.get(key, { room }),
          store.range({ span: KvSpan.all, limit: 9, room }),
          store.range({ span: KvSpan.all, limit: 1, viewId: "view" }),
          store.delete(key),
          Kv.txn({ compares }),
          Kv.txn({ compares, onSuccess: [KvOperation.put("a", "w")] }),
          Kv.txn({ onSuccess: [KvOperation.get(key), KvOperation.put("a", "w")] })
        ]
        const framed = [store.together!.getAll([key], {}), store.together!.writeAll([write])]
        return Effect.all([...refused.map(Effect.flip), ...framed], { concurrency: "unbounded" })
      })
      const answers = (yield* on(followers[0], calls)).flat()
      expect(answers).toMatchObject(Array(10).fill({ _tag: "LeaderNotReady", expiry: "sweep" }))
      expect(reservedBytes).toBe(0)
      const purge = cluster.on(
        leader,
        Purger.use(({ begin }) => begin(0))
      )
      expect(yield* inTime(Effect.flip(purge))).toMatchObject({ expiry: "sweep" })
      expect(yield* on(leader, Effect.flip(Kv.put("new", "v", { ttl: 1_000 })))).toMatchObject({
        expiry: "clocks"
      })
      expect([
        faultOf(leader),
        holders("token").length,
        yield* on(leader, Kv.getText("a"))
      ]).toEqual(["noAgreement", 3, "v"])

      offsets[leader] = 0
      yield* pass(1_000)
      expect(yield* on(followers[0], Kv.getText("token"))).toBe("v")
    })
)

it.effect.each([5_000, -5_000, 25_000])(
  "with one member down, a clock that is off by %i ms makes keys expire late, never early",
  (offset) =>
    Effect.gen(function* () {
      const { crash, faultOf, followers, holders, leader, offsets, on } = yield* setUp()
      offsets[followers[0]] = offset
      yield* crash(followers[1])
      yield* on(followers[0], Kv.put("token", "v", { ttl: 10_000 }))
      yield* pass(9_500 + Math.abs(offset))
      expect(yield* on(followers[0], Kv.getText("token"))).toBe("v")
      expect([leader, followers[0]].map(faultOf)).toEqual(["noAgreement", "noAgreement"])
      yield* pass(1_500)
      expect(holders("token")).toEqual([])
    })
)

it.effect(
  "if the members' clocks are too far apart, a put with a TTL fails quickly, lists the clocks, and is attempted only five times",
  () =>
    Effect.gen(function* () {
      const { crash, followers, leader, offsets, on } = yield* setUp()
      offsets[followers[0]] = 90_000
      yield* crash(followers[1])
      const put = Effect.flip(Kv.put("token", "v", { ttl: 10_000 }))
      const refusal = yield* on(followers[0], Effect.timeout(put, 2_000))
      for (const text of [
        `${leader}: 1970-`,
        `${followers[0]}: 1970-`,
        `${followers[1]}: no answer`
      ])
        expect(refusal.message).toContain(text)

      let attemptCount = 0
      const attempt = Effect.failSync(() => {
        attemptCount += 1
        return refusal
      })
      yield* inTime(Effect.flip(Effect.retry(attempt, yield* RetrySchedule.until(30_000))))
      expect(attemptCount).toBe(5)
    })
)

it.effect(
  "a key reads as absent once all clocks jump past its expiry time, and stays absent when they jump back",
  () =>
    Effect.gen(function* () {
      const { followers, offsets, on } = yield* setUp()
      yield* on(followers[0], Kv.put("token", "v", { ttl: "1 hour" }))
      yield* pass(3_000)
      for (const offset of [day, 0]) {
        for (const name of founders) offsets[name] = offset
        expect(yield* on(followers[0], Kv.getText("token", { stale: true }))).toBeUndefined()
      }
    })
)

it.effect.each([0, 3_000, 6_000])(
  "the leader deletes a due key within one poll after a slow majority is corrected, at second 30 + %i ms",
  (delayMillis) =>
    Effect.gen(function* () {
      const { followers, holders, leader, offsets, on } = yield* setUp()
      yield* on(leader, Kv.put("token", "v", { ttl: 25_000 }))
      for (const name of followers) offsets[name] = -day
      yield* pass(30_000 + delayMillis)
      expect(holders("token")).toHaveLength(3)
      for (const name of followers) offsets[name] = 0
      // An entry wakes the sweep, and must not postpone its next look at the clocks.
      yield* pass(5_000)
      yield* on(leader, Kv.put("other", "v"))
      yield* pass(ClusterClock.pollMillis - 5_000 + 1_000)
      expect(holders("token")).toEqual([])
    })
)

it.effect(
  "once the members' clocks stop agreeing, the leader does not use the last agreed time to delete expired keys",
  () =>
    Effect.gen(function* () {
      const { faultOf, followers, holders, leader, offsets, on } = yield* setUp()
      yield* on(leader, Kv.put("token", "v", { ttl: 33_000 }))
      Object.assign(offsets, { [followers[0]]: -day, [followers[1]]: -2 * day })
      yield* pass(36_000)
      expect([faultOf(leader), holders("token").length]).toEqual(["noAgreement", 3])
    })
)

it.effect(
  "if most voters are down, the error for a put with a TTL says that no majority has reported, not that the clocks disagree",
  () =>
    Effect.gen(function* () {
      const { cluster, crash, followers, leader } = yield* setUp()
      for (const follower of followers) yield* crash(follower)
      const { stampMillis } = Context.get(cluster.services(leader), KeyExpiry)
      const beforePoll = stampMillis()
      yield* pass(1_500)
      const message = expect.stringMatching(
        /^(?!.*clocks).*no majority .* has reported.*sealog status/
      )
      expect([beforePoll, stampMillis()]).toMatchObject(
        Array(2).fill({ expiry: "clocks", message })
      )
    })
)

it.effect("a restarted member reports silent voters only once they have had time to answer", () =>
  Effect.gen(function* () {
    const { cluster, faultOf, leader, on, serve, stop } = yield* setUp()
    yield* on(leader, Kv.put("token", "v", { ttl: "1 hour" }))
    for (const name of founders) yield* inTime(stop(name))
    yield* inTime(cluster.start(leader))
    yield* serve(leader)
    for (let count = 0; count < 60; count++) {
      yield* pass(250)
      expect(faultOf(leader)).toBeUndefined()
    }
    yield* pass(15_000)
    expect(faultOf(leader)).toBe("noAgreement")
  })
)

it.effect(
  "a key still expires on time after the leader crashes and another member takes over",
  () =>
    Effect.gen(function* () {
      const { crash, holders, leader, on } = yield* setUp()
      yield* on(leader, Kv.put("token", "v", { ttl: 8_000 }))
      yield* crash(leader)
      yield* pass(7_000)
      expect(holders("token")).toHaveLength(2)
      yield* pass(2_000)
      expect(holders("token")).toEqual([])
    })
)

it.effect(
  "the leader reports that its clock has drifted, even while it is busy deleting many expired keys",
  () =>
    Effect.gen(function* () {
      const { cluster, faultOf, holders, leader, offsets, on } = yield* setUp({ expiryKeysMax: 1 })
      const keys = Array.from({ length: 100 }, (_, at) => `key ${100 + at}`)
      const onSuccess = keys.map((key) => KvOperation.put(key, "v", { ttl: 1_000 }))
      yield* on(leader, Kv.txn({ onSuccess }))
      cluster.network.fate = () => [200]
      yield* pass(3_000)
      expect(holders(keys[0]!)).toEqual([])
      // The clock drifts, because a jump would end the sweep.
      for (const offset of [1_500, 3_000]) {
        offsets[leader] = offset
        yield* pass(12_000)
      }
      expect([faultOf(leader), holders(keys.at(-1)!).length]).toEqual(["clockWrong", 3])
    })
)

it.effect("a single node logs a jump of its clock, once", () =>
  Effect.gen(function* () {
    const clock = yield* Clock.Clock
    const lines: Array<string> = []
    let offset = 0
    const jumps = () => lines.filter((line) => line.includes("jumped ahead"))
    yield* Effect.gen(function* () {
      yield* Kv.put("a", "v", { ttl: "1 minute" })
      yield* TestClock.adjust("30 seconds")
      expect(jumps()).toEqual([])
      offset = day
      yield* TestClock.adjust("2 minutes")
      expect(jumps()).toEqual([expect.stringContaining("by 86400 s")])
    }).pipe(
      Effect.provide(
        Sealog.layerKvMemory({
          nodeName: NodeName.make("n1"),
          disk: new MemoryDisk(),
          beginSealed: true
        })
      ),
      Effect.provide([
        kek(),
        Logger.layer([Logger.make(({ message }) => lines.push(String(message)))])
      ]),
      Effect.provideService(Clock.Clock, {
        ...clock,
        currentTimeMillisUnsafe: () => clock.currentTimeMillisUnsafe() + offset
      })
    )
  })
)

it.effect.each([
  ["the key has not expired yet", day, 1],
  ["expiry is turned off", 1_000, 0]
] as const)(
  "the leader does not delete a key that a member asks it to expire in this case: %s",
  ([, ttl, expiryKeysMax]) =>
    Effect.gen(function* () {
      const { cluster, holders, leader, on } = yield* setUp({ expiryKeysMax })
      yield* on(leader, Kv.put("token", "v", { ttl }))
      yield* pass(1_500)
      yield* inTime(Context.get(cluster.services(leader), KeyExpiry).memberExpire([text("token")]))
      expect(holders("token")).toHaveLength(3)
    })
)

it.effect(
  "if an expired key cannot be deleted because the members' clocks disagree, a read and a purge fail with an error that lists the clocks",
  () =>
    Effect.gen(function* () {
      const { cluster, followers, leader, offsets, on } = yield* setUp()
      yield* on(leader, Kv.put("token", "v", { ttl: "1 hour" }))
      Object.assign(offsets, { [leader]: day, [followers[0]]: 2 * day })
      const { backlogUntil, clear } = Context.get(cluster.services(leader), KeyExpiry)
      const refusal = { expiry: "sweep", clocks: expect.stringContaining(leader) }
      expect(yield* inTime(Effect.flip(clear([text("token")])))).toMatchObject(refusal)
      expect(yield* inTime(Effect.flip(backlogUntil(undefined)))).toMatchObject(refusal)
    })
)

it.effect(
  "a follower refuses a write that involves key expiry with NotLeader before it tries to propose the write",
  () =>
    Effect.gen(function* () {
      const { cluster, followers } = yield* setUp()
      const services = cluster.services(followers[0])
      const expiry = { ...Context.get(services, KeyExpiry), stampMillis: () => day }
      const key = text("token")
      const put = { _tag: "ExpiringPut", key, value: key, expiry: { expiresAt: day } } as const
      for (const [command, cutoffMillis] of [
        [{ _tag: "Txn", compares: [], onSuccess: [put], onFailure: [] }, undefined],
        [{ _tag: "Delete", key }, day]
      ] as const) {
        const admit = yield* Effect.provideContext(
          WriteAdmission.make,
          Context.add(services, KeyExpiry, { ...expiry, cutoffMillis: () => cutoffMillis })
        )
        const write = { command, content: Command.encode(command), session: undefined }
        expect(yield* admit([write], Effect.succeed)).toMatchObject([{ _tag: "NotLeader" }])
      }
    })
)

it.effect(
  "another member's clock reading is ignored if this process was paused while it waited for the answer",
  () =>
    Effect.gen(function* () {
      const clock = yield* Clock.Clock
      const agreedAfter = Effect.fnUntraced(function* (pauseMillis: number) {
        // The time passes, and no timer fires.
        let nowMillis = 0
        const ask = () =>
          Effect.sync(() => {
            nowMillis += pauseMillis
            return day
          })
        const members = { configuration: { voters: [1, 2] } }
        const { agreedMillis, pollClocks } = yield* ClusterClock.make.pipe(
          Effect.provideService(AppliedState, { members } as never),
          Effect.provideService(Boot, { memberId: 1 } as never),
          Effect.provideService(Clock.Clock, {
            ...clock,
            currentTimeMillisUnsafe: () => day + nowMillis,
            monotonicTimeNanosUnsafe: () => BigInt(nowMillis * 1e6)
          })
        )
        expect(agreedMillis()).toBeUndefined()
        yield* start(Effect.provideService(pollClocks, MemberConnection, { ask } as never))
        yield* pass(100)
        return agreedMillis()
      })
      expect([yield* agreedAfter(0), yield* agreedAfter(5_000)]).toEqual([day, undefined])
    })
)
