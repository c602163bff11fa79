/** A single node on a memory disk that serves clients on a real socket, through the same front as `serve`. */
import { assert } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../src/layers/server/rpc/ServerSocket.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { type MemoryNodeOptions, memoryNode } from "./MemoryNode.ts"
import { ready } from "./NodeCalls.ts"

const server = (options: Parameters<typeof RpcServerSocket.layer>[1]) =>
  Layer.provide(RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }, options), NodeFront.layer)

interface Options extends Omit<MemoryNodeOptions, "disk"> {
  /** If set, the node also listens on this Unix socket, like the `SOCKET` of a data directory. */
  readonly socketPath?: string
}

/** Serves until the scope closes. */
export const servedNodeAt = Effect.fnUntraced(function* ({ socketPath, ...options }: Options) {
  const node = yield* Layer.build(memoryNode({ ...options, disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  return { node, ...(yield* serving(node, socketPath)) }
})

/** Serves the services of a running node on a new port, until the scope closes. */
export const serving = Effect.fnUntraced(function* (
  node: Context.Context<Layer.Success<ReturnType<typeof memoryNode>>>,
  socketPath?: string
) {
  const served = yield* Effect.provideContext(
    Layer.build(Layer.fresh(server({ socketPath }))),
    node
  )
  const { address } = Context.get(served, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const endpoint: Endpoint = { host: "127.0.0.1", port: address.port }
  return { endpoint, address: `127.0.0.1:${address.port}` }
})

export const servedNode = servedNodeAt({})
