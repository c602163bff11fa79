/** SPEC §9, §23: a real client and a real node, with a link of 1 Mbit/s between them. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import { kibibyte, mebibyte } from "../../../src/domain/Limits.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as HeldLease from "../../../src/layers/library/locks/HeldLease.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import * as Link from "../../nemesis/Link.ts"
import * as TcpProxy from "../../nemesis/Proxy.ts"
import { start } from "../../support/Fibers.ts"
import { servedNode } from "../../support/ServedNode.ts"
import * as Sockets from "../../support/Sockets.ts"

const slow = Link.slow(125_000)

const connect = Effect.gen(function* () {
  const proxy = yield* TcpProxy.open({ target: (yield* servedNode).endpoint, random: () => 0 })
  const client = yield* Layer.build(
    SealogClient.layer({ endpoints: [Endpoint.format(proxy.address)] })
  )
  const store = Context.get(client, KvStore)
  const putAll = (count: number, bytes: number) =>
    Effect.forEach(Array(count).keys(), (at) => store.put(Buffer.of(at), new Uint8Array(bytes)), {
      concurrency: "unbounded"
    })
  const meter = () => proxy.set(Link.joined({ toTarget: slow, toClient: slow }))
  return { client, meter, proxy, putAll, store }
})

it.live("a put that outlasts the node's keep-alive interval is sent once", () =>
  Effect.gen(function* () {
    const { meter, proxy, putAll } = yield* connect
    yield* putAll(1, 1)
    meter()
    yield* putAll(1, 128 * kibibyte)
    expect(proxy.status().accepted).toBe(1)
  })
)

it.live.each(["upload", "download"])("a renewal overtakes the client's own %s", (direction) =>
  Effect.gen(function* () {
    const { client, meter, proxy, putAll, store } = yield* connect
    const leases = Context.get(client, Leases)
    const { leaseId } = yield* leases.grant({ leaseId: HeldLease.drawId(), ttlMillis: 600_000 })
    yield* putAll(3, mebibyte)
    yield* leases.keepAlive(leaseId)
    meter()
    const transfer = yield* start<unknown, unknown, never>(
      direction === "upload" ? putAll(15, mebibyte) : store.range({ span: Span.all, limit: 10 })
    )
    yield* Sockets.until(Context.get(client, ClientTransport).way.isTransferring!)
    yield* leases.keepAlive(leaseId)
    expect(transfer.pollUnsafe()).toBeUndefined()
    expect(proxy.status().accepted).toBeGreaterThan(1)
    proxy.set(Link.cut)
  })
)
