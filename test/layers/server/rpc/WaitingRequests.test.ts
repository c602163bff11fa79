/** SPEC §9: requests that arrive while the node cannot respond use bounded memory, and none is lost. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import { LeaseId, type Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { TooManyProposals } from "../../../../src/domain/replication/engine/Errors.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import type { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import { servedNodeAt } from "../../../support/ServedNode.ts"

const serve = (script: Stub.Script, settings: Partial<NodeConfig["Service"]> = {}) =>
  Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(NodeConfigLive.layer(settings)),
      Layer.provide(NodeFront.layer),
      Layer.provide(Stub.layer({ script, proposalTimeoutMillis: 2_000 }))
    )
  ).pipe(
    Effect.map((context) => {
      const { address } = Context.get(context, SocketServer.SocketServer)
      assert(address._tag === "InetAddressV4")
      return { host: "127.0.0.1", port: address.port }
    })
  )

describe("client requests at a busy node", () => {
  it.live(
    "are refused with TooManyProposals if they would raise the bytes of pending writes above `clientWriteBytesMax`",
    () =>
      Effect.gen(function* () {
        const gate = yield* Deferred.make<void>()
        const client = yield* PlainClient.connect(
          yield* serve(
            { beforeWrite: Deferred.await(gate) },
            { clientWriteBytesMax: 3 * Limits.mebibyte }
          )
        )
        const value = new Uint8Array(Limits.mebibyte)
        const put = (key: string) =>
          Effect.forkChild(client.put(key, value), { startImmediately: true })
        const first = yield* put("a")
        const second = yield* put("b")
        const refused = yield* Effect.flip(client.put("c", value))
        assert.instanceOf(refused, TooManyProposals)
        assert.strictEqual(refused.pendingCount, 2)
        const txn = { compares: [], onFailure: [] }
        const onSuccess = [{ _tag: "Put", key: new Uint8Array(1), value }] as const
        assert.instanceOf(yield* Effect.flip(client.txn({ ...txn, onSuccess })), TooManyProposals)
        // Small writes still fit, and reads need no room.
        const small = yield* Effect.forkChild(client.put("d", "v"), { startImmediately: true })
        assert.isUndefined(yield* client.get("e"))
        yield* Deferred.succeed(gate, undefined)
        yield* Effect.all([first, second, small].map((fiber) => Fiber.join(fiber)))
        yield* client.put("c", value)
      })
  )

  it.live("all succeed even if their writes total twice `pendingBytesMax`", () =>
    Effect.gen(function* () {
      const gate = yield* Deferred.make<void>()
      const client = yield* PlainClient.connect(yield* serve({ beforeWrite: Deferred.await(gate) }))
      const value = new Uint8Array(Limits.mebibyte)
      const count = 2 * (NodeConfigLive.defaults.pendingBytesMax / Limits.mebibyte)
      const puts = Effect.forEach(Array(count).keys(), (at) => client.put(`k${at}`, value), {
        concurrency: "unbounded"
      })
      const writing = yield* Effect.forkChild(puts, { startImmediately: true })
      assert.isUndefined(yield* client.get("e"))
      yield* Deferred.succeed(gate, undefined)
      assert.lengthOf(yield* Fiber.join(writing), count)
    })
  )

  it.live("are refused once `clientRequestsMax` requests are pending, reads included", () =>
    Effect.gen(function* () {
      const gate = yield* Deferred.make<void>()
      const at = yield* serve(
        { beforeWrite: Effect.void, beforeRead: Deferred.await(gate) },
        { clientRequestsMax: 3 }
      )
      const client = yield* PlainClient.connect(at)
      const reads = yield* Effect.forEach(["a", "b", "c"], (key) =>
        Effect.forkChild(client.get(key), { startImmediately: true })
      )
      assert.instanceOf(yield* Effect.flip(client.get("d")), TooManyProposals)
      const rejection = yield* Effect.flip(client.call("StatusSurvey"))
      assert.strictEqual(rejection._tag, "RequestDied")
      assert.match(
        rejection.message,
        /too many requests are waiting \(3 proposals.*fewer calls at once/
      )
      // A new client's liveness check is still answered.
      yield* PlainClient.connect(at)
      yield* Deferred.succeed(gate, undefined)
      yield* Effect.forEach(reads, Fiber.join)
      yield* client.get("d")
    })
  )
})

it.live("a client renews and releases while its watches and key waits fill their limit", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNodeAt({ settings: { clientRequestsMax: 4 } })
    const client = yield* Layer.build(SealogClient.layer({ endpoints: [address], deadline: 0 }))
    const [leases, store] = [Context.get(client, Leases), Context.get(client, KvStore)]
    const { leaseId } = yield* leases.grant({
      leaseId: LeaseId.make("a".repeat(32)),
      ttlMillis: 60_000
    })
    const key = Buffer.from("job")
    const from = ((yield* store.put(key, key, { lease: leaseId })).revision + 1) as Revision
    const open = (isKeyWait: boolean) =>
      Context.get(client, Watch)
        .changes({ span: Span.only(key), from, isKeyWait, marks: true })
        .pipe(Stream.toPull, Effect.flatten)
    yield* Effect.forEach([true, false, true, false], open)
    assert.match((yield* Effect.flip(open(true))).message, /limit of 4 running watches/)
    yield* leases.keepAlive(leaseId)
    assert.isTrue((yield* store.delete(key)).deleted)
    assert.isTrue((yield* leases.revoke(leaseId)).wasThere)
  })
)
