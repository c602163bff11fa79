/** SPEC §23: one silent node costs a holder no lease, and an election causes no extra renewals. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { ConnectionLost, EndpointUnreachable } from "../../../src/domain/server/api/Errors.ts"
import { LeaseUnknown } from "../../../src/domain/store/lease/Errors.ts"
import * as Connection from "../../../src/layers/base/wire/Connection.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import * as LeasesClient from "../../../src/layers/client/LeasesClient.ts"
import * as HeldLease from "../../../src/layers/library/locks/HeldLease.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { start } from "../../support/Fibers.ts"

/** The defaults of `sealog lock`: the second renewal leaves at 2 s, and must be answered before 6 s. */
const times = { ttlMillis: 10_000, graceMillis: 4_000 }
const leaseId = HeldLease.drawId()

interface Script {
  /** The node answers nothing during this time, not even a ping. */
  readonly silence?: { readonly from: number; readonly until?: number }
  readonly renew?: Effect.Effect<void, LeaseUnknown>
}

/** Holds up its caller during this time. */
const pauseDuring = ({ from, until = Infinity }: NonNullable<Script["silence"]>) =>
  Effect.flatMap(Clock.currentTimeMillis, (now) =>
    now >= from && now < until ? Effect.sleep(until - now) : Effect.void
  )

/** A client of one scripted node for each script. It begins at the first node. */
const clientOf = Effect.fnUntraced(function* (...scripts: ReadonlyArray<Script>) {
  const clock = yield* Clock.Clock
  const renewalCounts = scripts.map(() => 0)
  const open = (endpoint: string) => {
    const at = Number(endpoint.split(":")[1]) - 1
    const { renew = Effect.void, silence = { from: Infinity } } = scripts[at]!
    const answers = pauseDuring(silence)
    const silentMillis = () => {
      const now = clock.currentTimeMillisUnsafe()
      return now < (silence.until ?? Infinity) ? now - silence.from : 0
    }
    const rpc = {
      LeaseGrant: Effect.succeed,
      LeaseRevoke: () => Effect.succeed({ wasThere: true }),
      LeaseKeepAlive: () => {
        renewalCounts[at]! += 1
        return Effect.as(Effect.andThen(renew, answers), { ttlMillis: times.ttlMillis })
      }
    } as unknown as Connection.Rpc
    return Effect.succeed<Connection.RpcConnection>({
      endpoint,
      ask: (call) => Connection.answered(endpoint, call(rpc)),
      isAnswering: () => silentMillis() < 1_000,
      answers,
      silence: Effect.andThen(
        Effect.repeat(Effect.sleep(1_000), { until: () => silentMillis() >= 4_000 }),
        Effect.fail(new ConnectionLost({ endpoint, cause: "the connection went silent" }))
      ),
      isOpen: () => true,
      ended: Effect.never
    })
  }
  const targets = scripts.map((_, at) => ({ host: "node", port: at + 1 }))
  const way = yield* Endpoints.make(targets, { open })
  const transport = Layer.succeed(ClientTransport, { way, deadlineMillis: 30_000 })
  const leases = yield* Effect.provide(Leases, Layer.provide(LeasesClient.layer, transport))
  return { leases, renewalCounts }
})

const election = pauseDuring({ from: 2_000, until: 5_500 })

it.effect.each<[string, Script, Script]>([
  ["a follower that goes silent as a renewal leaves", { silence: { from: 2_000 } }, {}],
  ["a leader that goes silent", { silence: { from: 2_000 } }, { renew: election }],
  [
    "a node that goes silent while a renewal waits",
    { silence: { from: 3_300 }, renew: election },
    {}
  ]
])("a holder keeps its lease if it renews through %s", ([, first, other]) =>
  Effect.gen(function* () {
    const { leases } = yield* clientOf(first, other, other)
    const isLost = yield* HeldLease.make(times).pipe(
      Effect.flatMap((held) => Effect.delay(Effect.sync(held.isLost), 20_000)),
      Effect.scoped,
      Effect.provideService(Leases, leases),
      start
    )
    yield* TestClock.adjust(30_000)
    expect(isLost.pollUnsafe()).toMatchObject({ value: false })
  })
)

const slow: Script = { renew: Effect.sleep(6_000) }
const dead: Script = { ...slow, silence: { from: 1 } }
const paused: Script = { renew: Effect.sleep(10), silence: { from: 1, until: 3_000 } }

it.effect.each<[string, ReadonlyArray<Script>, ReadonlyArray<number>]>([
  ["is sent once while its node answers pings", [slow, {}], [1, 0]],
  ["is sent once if no other node responds", [paused, dead], [1, 0]],
  ["is sent once by a client of one node", [paused], [1]],
  ["is repeated once, even if the next node is slow", [dead, slow, {}], [1, 1, 0]],
  ["accepts a late answer of the first node", [paused, { renew: Effect.never }], [1, 1]]
])("a renewal %s", ([, scripts, counts]) =>
  Effect.gen(function* () {
    const { leases, renewalCounts } = yield* clientOf(...scripts)
    const renewal = yield* start(leases.keepAlive(leaseId))
    yield* TestClock.adjust(20_000)
    expect(renewal.pollUnsafe()).toMatchObject({ _tag: "Success" })
    expect(renewalCounts).toEqual(counts)
  })
)

it.effect("a repeated renewal reports an ended lease without waiting for the silent node", () =>
  Effect.gen(function* () {
    const { leases } = yield* clientOf(dead, { renew: Effect.fail(new LeaseUnknown({ leaseId })) })
    const renewal = yield* start(Effect.flip(leases.keepAlive(leaseId)))
    yield* TestClock.adjust(3_000)
    expect(renewal.pollUnsafe()).toMatchObject({ value: { _tag: "LeaseUnknown" } })
  })
)

describe("a renewal that its first connection answers only after 20 s", () => {
  interface Link {
    /** The client's own traffic on the first connection. */
    readonly bytes?: number
    readonly refusalCount?: number
    readonly onSpare?: Effect.Effect<unknown, LeaseUnknown>
  }

  const connect = Effect.fnUntraced(function* (link: Link) {
    const { bytes = 1_000_000, onSpare = Effect.void, refusalCount = 0 } = link
    const counts = { dialled: 0, open: 0 }
    const node = { renew: Effect.sleep(20_000), echo: Effect.sleep(20_000), laterBytes: 0 }
    const open = Effect.fnUntraced(function* (endpoint: string) {
      const isFirst = counts.dialled++ === 0
      if (!isFirst && counts.dialled <= 1 + refusalCount)
        return yield* new EndpointUnreachable({ endpoint, cause: "it was closed" })
      counts.open += 1
      yield* Effect.addFinalizer(() => Effect.sync(() => counts.open--))
      const LeaseKeepAlive = () => Effect.as(isFirst ? node.renew : onSpare, times)
      const connection: Connection.RpcConnection = {
        endpoint,
        ask: (call) => Connection.answered(endpoint, call({ LeaseKeepAlive } as never)),
        traffic: {
          bytes: () => bytes + node.laterBytes,
          isTransferring: () => false,
          echo: Effect.suspend(() => node.echo)
        },
        isAnswering: () => true,
        answers: Effect.void,
        silence: Effect.never,
        isOpen: () => true,
        ended: Effect.never
      }
      return connection
    })
    const way = yield* Endpoints.make([{ host: "node", port: 1 }], { open })
    const transport = Layer.succeed(ClientTransport, { way, deadlineMillis: 30_000 })
    const leases = yield* Effect.provide(Leases, Layer.provide(LeasesClient.layer, transport))
    /** Starts three renewals, and returns their outcomes after `millis`. */
    const renewFor = Effect.fnUntraced(function* (millis: number) {
      const renewals = yield* Effect.replicateEffect(start(leases.keepAlive(leaseId)), 3)
      yield* TestClock.adjust(millis)
      return [...new Set(renewals.map((renewal) => renewal.pollUnsafe()?._tag))]
    })
    return { counts, node, renewFor }
  })

  it.effect("shares one spare connection with other renewals, which closes after its use", () =>
    Effect.gen(function* () {
      const { counts, renewFor } = yield* connect({})
      for (const _ of [1, 2, 3]) expect(yield* renewFor(4_000)).toEqual(["Success"])
      expect(counts).toEqual({ dialled: 2, open: 2 })
      yield* TestClock.adjust(10_000)
      expect(counts).toEqual({ dialled: 2, open: 1 })
    })
  )

  it.effect("does not wait for its cancellation on the first connection", () =>
    Effect.gen(function* () {
      const { node, renewFor } = yield* connect({})
      node.renew = Effect.onInterrupt(node.renew, () => Effect.sleep(1_000))
      expect(yield* renewFor(500)).toEqual(["Success"])
    })
  )

  it.effect("dials a refused spare at most twice a second, however many renewals wait", () =>
    Effect.gen(function* () {
      const { counts, renewFor } = yield* connect({ refusalCount: Infinity })
      for (let count = 0; count < 50; count++) yield* renewFor(100)
      expect(counts.dialled).toBeLessThanOrEqual(11)
    })
  )

  it.effect("opens no connection for a busy holder that only waits for an election", () =>
    Effect.gen(function* () {
      const { counts, node, renewFor } = yield* connect({})
      node.echo = Effect.sleep(100)
      expect(yield* renewFor(20_000)).toEqual(["Success"])
      expect(counts.dialled).toBe(1)
    })
  )

  it.effect("replaces a refused spare even if the first connection answers meanwhile", () =>
    Effect.gen(function* () {
      const { node, renewFor } = yield* connect({ refusalCount: 1 })
      node.renew = Effect.sleep(400)
      yield* renewFor(1_000)
      node.laterBytes = 1_000_000
      node.renew = Effect.sleep(20_000)
      expect(yield* renewFor(400)).toEqual(["Success"])
    })
  )

  it.effect("opens no connection unless traffic since the last answer explains the delay", () =>
    Effect.gen(function* () {
      const idle = yield* connect({ bytes: 1_000 })
      expect(yield* idle.renewFor(20_000)).toEqual(["Success"])
      const busy = yield* connect({})
      for (const millis of [100, 20_000]) {
        busy.node.renew = Effect.sleep(millis)
        expect(yield* busy.renewFor(millis)).toEqual(["Success"])
      }
      expect([idle.counts.dialled, busy.counts.dialled]).toEqual([1, 1])
    })
  )

  it.effect.each<[string, Link, number, string]>([
    ["succeeds there if no spare is accepted", { refusalCount: Infinity }, 20_000, "Success"],
    ["dials again after a refusal", { refusalCount: 2 }, 4_000, "Success"],
    [
      "learns of an ended lease on the spare",
      { onSpare: Effect.fail(new LeaseUnknown({ leaseId })) },
      4_000,
      "Failure"
    ]
  ])("%s", ([, link, millis, outcome]) =>
    Effect.gen(function* () {
      expect(yield* (yield* connect(link)).renewFor(millis)).toEqual([outcome])
    })
  )
})
