/** SPEC §28: what wrong clocks do to the keys of three members, and what they cannot do. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Command from "../../../src/domain/kv/Command.ts"
import * as Kv from "../../../src/layers/program/Kv.ts"
import { KvCompare, KvOperation, KvSpan } from "../../../src/layers/program/KvParts.ts"
import { Purger } from "../../../src/services/cleanup/Purger.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { KvStore } from "../../../src/services/requests/KvStore.ts"
import { elected, founders, inTime } from "../../support/FrontedCluster.ts"
import { text } from "../../support/NodeCalls.ts"

const day = 86_400_000
const pass = (millis: number) => inTime(Effect.sleep(millis))

const setUp = Effect.fnUntraced(function* (settings: { expiryKeysMax?: number } = {}) {
  const offsets: Record<string, number> = {}
  const clockOffsetOf = (name: string) => 100 * day + (offsets[name] ?? 0)
  const fronted = yield* elected({ level: 12, clockOffsetOf, settings })
  const { at, cluster } = fronted
  return {
    ...fronted,
    offsets,
    on: <A, E>(name: string, call: Effect.Effect<A, E, KvStore>) => inTime(at(name, call)),
    holders: (key: string) =>
      cluster.openNames.filter(
        (name) => cluster.applier(name).lifetimeOf(text(key)).expiresAt !== undefined
      ),
    faultOf: (name: string) =>
      Context.get(cluster.services(name), NodeStatus).read().expiryFault?.reason
  }
})

it.effect.each([
  ["leader", day],
  ["leader", -day],
  ["follower", day]
] as const)("one wrong clock changes nothing: %j", ([role, offset]) =>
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

it.effect("without an agreeing majority, nothing is deleted and no call sees an overdue key", () =>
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
    expect([faultOf(leader), holders("token").length, yield* on(leader, Kv.getText("a"))]).toEqual([
      "noAgreement",
      3,
      "v"
    ])

    offsets[leader] = 0
    expect(yield* on(followers[0], Kv.getText("token"))).toBe("v")
  })
)

it.effect("a read waits for the sweep after all clocks jump, and the key never returns", () =>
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

it.effect("a new leader keeps the deadline, with one member down", () =>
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

it.effect("the leader reports its clock during a long sweep", () =>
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
