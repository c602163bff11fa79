/** Responses wait for the clients that requested them. Uses real sockets in front of a memory node. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import * as Limits from "../../../src/domain/Limits.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as NodeFront from "../../../src/layers/front/NodeFront.ts"
import * as RpcServerSocket from "../../../src/layers/rpc/ServerSocket.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../src/services/telemetry/Telemetry.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready } from "../../support/NodeCalls.ts"
import * as Sockets from "../../support/Sockets.ts"
import * as UnreadingClient from "../../support/UnreadingClient.ts"

const serve = Effect.gen(function* () {
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  const server = RpcServerSocket.layer({ host: "127.0.0.1", port: 0 })
  const served = yield* Effect.provideContext(
    Layer.build(Layer.provide(server, NodeFront.layer)),
    node
  )
  const { address } = Context.get(served, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const { depths } = Context.get(node, Telemetry)
  return { to: { host: "127.0.0.1", port: address.port }, depths }
})

describe("the answers to a client that does not read", () => {
  it.live("take no more than its part, hold up nobody else, and are given up with it", () =>
    Effect.gen(function* () {
      const { depths, to } = yield* serve
      const client = yield* RpcClientSocket.connect(to)
      const value = new Uint8Array(Limits.valueBytesMax)
      yield* client.put("k", value)
      const other = yield* UnreadingClient.connecting(to)
      other.get("k", 200)
      yield* Sockets.until(() => depths.answerBytes() === 8 * Limits.mebibyte)
      assert.strictEqual((yield* client.get("k"))?.value.length, value.length)
      assert.isAtMost(depths.answerBytes(), 8 * Limits.mebibyte)
      other.kill()
      yield* Sockets.until(() => depths.answerBytes() === 0)
      // Room for a transaction's largest response is reserved, and released once it has responded.
      const get = { _tag: "Get", key: Buffer.from("k") } as const
      const put = { _tag: "Put", key: Buffer.from("l"), value: Buffer.from("v") } as const
      const { results } = yield* client.txn({ compares: [], onSuccess: [get, put], onFailure: [] })
      assert.strictEqual(results[0]?._tag, "Found")
      yield* Sockets.until(() => depths.answerBytes() === 0)
    })
  )
})
