/** `modify` keeps a key's deadline or lease, and a conflict costs it no further read (SPEC §7). */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KeyValueStore } from "effect/persistence/KeyValueStore"
import * as Schema from "effect/Schema"
import { SealogClient } from "../../../../src/client.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as KvResult from "../../../../src/domain/store/kv/Result.ts"
import {
  Kv,
  KvStore,
  KvValues,
  LeaseId,
  Leases,
  SealogKeyValueStore
} from "../../../../src/index.ts"
import { ClientTransport } from "../../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../../src/layers/client/KvStoreClient.ts"
import * as Handlers from "../../../../src/layers/server/rpc/Handlers.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import { wayTo } from "../../../support/WayToNode.ts"

const hour = 3_600_000
const counters = KvValues.make({ prefix: "", value: Schema.Int })
const increment = (count = 0) => count + 1
const key = Buffer.from("n")
const stored = KvStore.use((store) => store.get(key, { withExpiry: true }))
const granted = Effect.flatMap(LeaseId.random, (leaseId) =>
  Leases.use(({ grant }) => Effect.as(grant({ leaseId, ttlMillis: hour }), leaseId))
)

/** Lets a rival win against `modify` once for each lifetime. Returns the number of reads of `modify`. */
const readsBeside = Effect.fnUntraced(function* (lifetimes: Array<object>) {
  let readCount = 0
  const view = yield* Effect.updateService(counters, KvStore, (store) => ({
    ...store,
    get: (...call) => {
      readCount += 1
      return store.get(...call)
    }
  }))
  yield* view.put("n", 0)
  yield* view.modify("n", (count) =>
    Effect.as(lifetimes.length > 0 ? view.put("n", 7, lifetimes.shift()) : Effect.void, count + 1)
  )
  return readCount
})

/** Only the first conflict of a key is followed by a read. */
const keepsLastLifetime = Effect.fnUntraced(function* (lease: LeaseId, expiresAt: number) {
  expect(yield* readsBeside([{}, { lease }, {}, { expiresAt }])).toBe(2)
  expect(yield* Kv.getText("n")).toBe("8")
  expect(yield* stored).toMatchObject({ expiresAt, lease: null })
  expect(yield* readsBeside([{}, { expiresAt }, { lease }])).toBe(2)
  expect(yield* stored).toMatchObject({ lease })
  expect(yield* readsBeside([{}, { expiresAt }, {}])).toBe(2)
  expect(yield* stored).toMatchObject({ lease: null })
  expect(yield* stored).not.toHaveProperty("expiresAt")
})

it.effect.each(["leader", "follower", "client of a follower"])(
  "a contended `modify` on the %s keeps the lifetime of the last rival, without a read for each conflict",
  (place) =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader } = yield* elected({ level: 12 })
      const name = place === "leader" ? leader : followers[0]
      const front = yield* at(name, Effect.context<KvStore>())
      const services = Context.merge(cluster.services(name), front) as Context.Context<unknown>
      const node = yield* Effect.provideContext(Handlers.clientInProcess("client"), services)
      const transport = Layer.succeed(ClientTransport, { way: wayTo(node), deadlineMillis: hour })
      const client = yield* Layer.build(Layer.provide(KvStoreClient.layer, transport))
      const lease = yield* inTime(at(name, granted))
      const test = keepsLastLifetime(lease, hour)
      yield* inTime(Effect.provideContext(test, place.startsWith("client") ? client : front))
    })
)

it.live("a contended `modify` gets each lifetime over a socket too", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const expiresAt = (yield* Clock.currentTimeMillis) + hour
    yield* Effect.flatMap(granted, (lease) => keepsLastLifetime(lease, expiresAt)).pipe(
      Effect.provide(SealogClient.layer({ endpoints: [address] }))
    )
  })
)

it.effect("`modify` reads the lifetime if a failed transaction lacks it", () =>
  Effect.gen(function* () {
    const reads = readsBeside([{}, {}, { expiresAt: hour }])
    const count = yield* Effect.updateService(reads, KvStore, (store) => ({
      ...store,
      txn: (options) => store.txn({ ...options, withExpiry: false })
    }))
    expect(count).toBeGreaterThan(3)
    expect(yield* stored).toMatchObject({ value: Buffer.from("8"), expiresAt: hour })
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a failed transaction gets no lifetime unasked, nor that of a later write", () =>
  Effect.gen(function* () {
    const { together, txn } = yield* KvStore
    const swap = {
      compares: [{ _tag: "Exists", key, exists: false }],
      onSuccess: [{ _tag: "Delete", key }],
      onFailure: [{ _tag: "Get", key }]
    } as const
    yield* Kv.put("n", "1", { ttl: hour })
    expect(yield* txn(swap)).not.toHaveProperty("results.0.found.expiresAt")
    expect(yield* txn({ ...swap, withExpiry: true })).toHaveProperty(
      "results.0.found.expiresAt",
      hour
    )
    const writes = [
      { _tag: "Txn", ...swap } as const,
      { _tag: "Put", key, value: key } as const
    ].map((command) => ({ command, content: KvFrame.contentOf(command), session: undefined }))
    const [unasked] = yield* together!.writeAll(writes.slice(0, 1))
    const [overtaken] = yield* together!.writeAll(writes, undefined, true)
    // This decoder refuses a result that has a lifetime.
    for (const answer of [unasked, overtaken])
      expect(KvResult.decode(answer as Uint8Array)).toHaveProperty("success.succeeded", false)
  }).pipe(Effect.provide(quietNode()))
)

it.effect("`modify` and `upsert` change the lifetime only if the call says so", () =>
  Effect.gen(function* () {
    const [view, lease] = [yield* counters, yield* granted]
    const cases = [
      [undefined, "kept"],
      [{ ttl: undefined }, "kept"],
      [{ keepExpiry: true, ttl: 2 * hour }, "kept"],
      [{ keepExpiry: false }, { lease: null }],
      [{ ttl: 2 * hour }, { lease: null, expiresAt: 2 * hour }],
      [{ expiresAt: 3 * hour }, { lease: null, expiresAt: 3 * hour }],
      [{ lease }, { lease }]
    ] as const
    for (const before of [{ expiresAt: hour }, { lease }])
      for (const [options, after] of cases)
        for (const update of [view.modify, view.upsert]) {
          yield* view.put("n", 0, before)
          yield* update("n", increment, options)
          const entry = (yield* stored)!
          expect({ lease: entry.lease, expiresAt: entry.expiresAt }).toEqual(
            after === "kept" ? { lease: null, ...before } : after
          )
        }
  }).pipe(Effect.provide(quietNode()))
)

it.effect("`modify` brings back no key whose lease ends while its function runs", () =>
  Effect.gen(function* () {
    const [view, lease] = [yield* counters, yield* granted]
    yield* view.put("n", 0, { lease })
    const revoke = Leases.use((leases) => leases.revoke(lease))
    expect(yield* view.modify("n", () => Effect.as(revoke, 1))).toBeUndefined()
    expect(yield* stored).toBeUndefined()
  }).pipe(Effect.provide(quietNode()))
)

it.effect("`find` returns the lifetime unasked, and Effect's `KeyValueStore` keeps it", () =>
  Effect.gen(function* () {
    const [view, lease] = [yield* counters, yield* granted]
    const { modify } = yield* KeyValueStore
    for (const lifetime of [{ expiresAt: hour }, { lease }, {}]) {
      yield* view.put("n", 0, lifetime)
      yield* modify("n", () => "1")
      for (const entry of [yield* Kv.find("n"), yield* view.find("n")])
        expect({ expiresAt: entry?.expiresAt, lease: entry?.lease }).toEqual(lifetime)
    }
  }).pipe(
    Effect.provide(Layer.provideMerge(SealogKeyValueStore.layer({ prefix: "" }), quietNode()))
  )
)
