/** Each request for a key counts once, at the member where it arrives, whatever its way. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as RequestCounts from "../../../../src/domain/base/telemetry/RequestCounts.ts"
import { type LeaseId, namePattern, type Pin } from "../../../../src/domain/Ids.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { ConnectionKind } from "../../../../src/layers/server/rpc/ConnectionKind.ts"
import * as Handlers from "../../../../src/layers/server/rpc/Handlers.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { putOf } from "../../../support/DirectFrames.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { enableStorage, ready, text } from "../../../support/NodeCalls.ts"
import { onNode, scrape, valueOf } from "../../../support/Scraping.ts"
import { type Get, setUp } from "./BothWays.ts"

type Cluster = Effect.Success<ReturnType<typeof elected>>["cluster"]

const telemetryOf = (cluster: Cluster, name: string) =>
  Context.get(cluster.services(name), Telemetry)

/** Returns the counts that are not 0, such as `{ "get ok": 2 }`. Checks that each request was timed. */
function countsAt(cluster: Cluster, name: string): Record<string, number> {
  const { byKind } = telemetryOf(cluster, name).counters.requests
  const counts = Object.entries(byKind).flatMap(([kind, { outcomes, seconds }]) => {
    expect(seconds.state().count).toBe(Object.values(outcomes).reduce((a, b) => a + b))
    return Object.entries(outcomes).map(
      ([outcome, count]) => [`${kind} ${outcome}`, count] as const
    )
  })
  return Object.fromEntries(counts.filter(([, count]) => count > 0))
}

const slowAt = (cluster: Cluster, name: string) =>
  telemetryOf(cluster, name)
    .recentEvents()
    .map((line) => JSON.parse(line))
    .filter(({ event, kind }) => event === "RequestSlow" && kind !== undefined)

const writeOf = (command: Command.Put | Command.Delete) => ({
  command,
  content: Command.encode(command),
  session: undefined
})

/** Connects the client `shop`, which may write under `shop/`, to a follower. */
const shopAtFollower = Effect.gen(function* () {
  const { at, cluster, followers, leader, members } = yield* elected({ level: 12 })
  const [follower] = followers
  const pin = "a".repeat(64) as Pin
  yield* inTime(at(leader, enableStorage))
  const grant = { name: "shop", role: "write", prefix: text("shop/"), pin } as const
  yield* inTime(Context.get(cluster.services(leader), AccessAdmin).add(grant))
  // In memory, the leader's handler would inherit the kind of the client's connection from the follower.
  const atLeader = members.at(cluster.memberId(leader))!
  for (const tag of ["KvPut", "KvDelete", "KvTxn", "KvWriteAll"] as const) {
    const forward = atLeader[tag] as (payload: unknown) => Effect.Effect<unknown, unknown>
    const asMember = (payload: unknown) =>
      Effect.provideService(forward(payload), ConnectionKind, "member")
    Object.assign(atLeader, { [tag]: asMember })
  }
  const rpc = yield* cluster.on(follower, at(follower, Handlers.clientInProcess("client")))
  const asShop = Effect.provideService(RequestCaller, { _tag: "Client", pin })
  const call = <A, E>(request: Effect.Effect<A, E>) => inTime(Effect.exit(asShop(request)))
  return { asShop, call, cluster, follower, leader, rpc }
})

const [key, value] = [text("shop/secret"), text("0123456789")]
const range = { span: Span.of({ prefix: text("shop/") }), limit: 10, stale: false }

describe("the metrics of requests", () => {
  it.effect("count single requests at the follower, and not again at the leader", () =>
    Effect.gen(function* () {
      const { call, cluster, follower, leader, rpc } = yield* shopAtFollower
      yield* call(rpc.KvPut({ key, value }))
      yield* call(rpc.KvPut({ key: text("other"), value }))
      yield* call(rpc.KvPut({ key, value: Buffer.alloc(5_000_000) }))
      yield* call(rpc.KvGet({ key, stale: false }))
      const shop = telemetryOf(cluster, follower).counters.requests.ofClient("shop")
      const before = shop.sentBytes
      yield* call(rpc.KvRange(range))
      expect(shop.sentBytes - before).toBe(key.length + value.length)
      yield* call(rpc.KvTxn({ compares: [], onSuccess: [{ _tag: "Get", key }], onFailure: [] }))
      yield* call(rpc.KvDelete({ key }))
      yield* call(rpc.AdminStatus())
      expect(countsAt(cluster, follower)).toEqual({
        ...{ "put ok": 1, "put denied": 1, "put failed": 1 },
        ...{ "get ok": 1, "range ok": 1, "txn ok": 1, "delete ok": 1 }
      })
      expect(shop.requestCount).toBe(7)
      expect(countsAt(cluster, leader)).toEqual({})
    })
  )

  it.effect("count each call of a frame with its own kind and outcome", () =>
    Effect.gen(function* () {
      const { call, cluster, follower, leader, rpc } = yield* shopAtFollower
      const writes = [
        putOf("shop/a"),
        putOf("shop/b"),
        putOf("other"),
        writeOf({ _tag: "Delete", key })
      ]
      yield* call(rpc.KvWriteAll({ writes }))
      const keys = ["shop/a", "shop/none", "other"].map(text)
      yield* call(rpc.KvGetAll({ keys, stale: false }))
      yield* call(rpc.KvGetAll({ keys: [], stale: true }))
      const lease = "cd".repeat(16) as LeaseId
      yield* inTime(rpc.KvWriteAll({ writes: [writeOf({ _tag: "Put", key, value, lease })] }))
      expect(countsAt(cluster, follower)).toEqual({
        ...{ "put ok": 2, "put denied": 1, "put failed": 1, "delete ok": 1 },
        ...{ "get ok": 2, "get denied": 1 }
      })
      const { requests } = telemetryOf(cluster, follower).counters
      expect([requests.ofClient("shop").requestCount, requests.local.requestCount]).toEqual([7, 1])
      expect(countsAt(cluster, leader)).toEqual({})
    })
  )

  it.effect("count each call of a frame whose caller stops waiting as cancelled", () =>
    Effect.gen(function* () {
      const { asShop, cluster, follower, rpc } = yield* shopAtFollower
      cluster.network.fate = () => []
      const waiting = yield* start(asShop(rpc.KvGetAll({ keys: [key, key], stale: false })))
      yield* settled
      yield* Fiber.interrupt(waiting)
      yield* settled
      expect(countsAt(cluster, follower)).toEqual({ "get cancelled": 2 })
    })
  )

  it.effect("count a get once on the short way, and once if it starts again", () =>
    Effect.gen(function* () {
      const scene = yield* setUp()
      const { at, cluster, leader } = scene
      yield* inTime(at(leader, Kv.put("shop/large", "x".repeat(20_000))))
      const get = (key: string) => scene.connect(leader).get(key)
      const gets = ["shop/none", "shop/large", "other"].map(get)
      get("shop/cancelled").cancel()
      yield* until(() => gets.every(({ outcome }) => outcome !== undefined))
      expect(gets.map(({ way }) => way)).toEqual(["short", "ordinary", "ordinary"])
      expect(countsAt(cluster, leader)).toEqual({
        "get ok": 2,
        "get denied": 1,
        "get cancelled": 1
      })
      const shop = telemetryOf(cluster, leader).counters.requests.ofClient("shop")
      expect(shop).toEqual({ requestCount: 4, sentBytes: 1 + 17 + 20_000 })
    })
  )

  it.effect("time a get that starts again from its first arrival", () =>
    Effect.gen(function* () {
      const scene = yield* setUp({
        wrap:
          (getAll) =>
          (...all) =>
            Effect.delay(getAll(...all), 300)
      })
      const { cluster, leader } = scene
      const get: Get = scene.connect(leader).get("shop/k")
      yield* settled
      yield* until(() => get.outcome !== undefined)
      const { seconds } = telemetryOf(cluster, leader).counters.requests.byKind.get
      // On the test clock, the short way gives up after 250 ms, and the ordinary way takes 300 ms.
      expect(seconds.state().sum).toBeGreaterThanOrEqual(0.55)
    })
  )

  it.effect("name the first 100 clients, and sum the rest under a label that is no name", () =>
    onNode(
      Effect.gen(function* () {
        yield* ready
        const { requests } = (yield* Telemetry).counters
        for (let at = 0; at < 103; at++) requests.ofClient(`c${at}`).requestCount += 1
        requests.ofClient("c0").requestCount += 1
        const name = "sealog_client_requests_total"
        expect((yield* scrape).get(name)!.samples).toHaveLength(102)
        expect(yield* valueOf(name, { client: "c0" })).toBe(2)
        expect(yield* valueOf(name, { client: "(other)" })).toBe(3)
        for (const label of [RequestCounts.otherLabel, RequestCounts.localLabel])
          expect(label).not.toMatch(namePattern)
      })
    )
  )

  it.effect("escape a client's name", () =>
    onNode(
      Effect.gen(function* () {
        const client = 'a"} 1\\'
        ;(yield* Telemetry).counters.requests.ofClient(client).sentBytes += 5
        const escaped = { client: 'a\\"} 1\\\\' }
        expect(yield* valueOf("sealog_client_sent_bytes_total", escaped)).toBe(5)
      })
    )
  )
})

describe("a slow read", () => {
  it.effect("logs RequestSlow with its client and size but no key, at most once in 10 s", () =>
    Effect.gen(function* () {
      const { call, cluster, follower, rpc } = yield* shopAtFollower
      yield* call(rpc.KvPut({ key, value }))
      yield* call(rpc.KvRange(range))
      cluster.network.fate = () => [300]
      yield* call(rpc.KvPut({ key, value }))
      expect(slowAt(cluster, follower), "neither a fast read nor a write").toEqual([])
      yield* call(rpc.KvRange(range))
      yield* call(rpc.KvGetAll({ keys: [key, key], stale: false }))
      expect(slowAt(cluster, follower)).toEqual([
        {
          ...{ at: expect.any(String), event: "RequestSlow", totalMillis: expect.any(Number) },
          ...{ kind: "range", client: "shop", outcome: "ok", unreportedCount: 0 },
          ...{ requestCount: 1, sentBytes: key.length + value.length }
        }
      ])
      yield* inTime(Effect.sleep("10 seconds"))
      yield* call(rpc.KvGetAll({ keys: [key, key], stale: false }))
      const second = { kind: "get", requestCount: 2, unreportedCount: 1 }
      expect(slowAt(cluster, follower).slice(1)).toMatchObject([second])
    })
  )
})
