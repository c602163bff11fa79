/** Stub nodes on real sockets, a script for a follower, and a proxy that can break the connection. */
import * as net from "node:net"
import { assert } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import * as Endpoints from "../../src/domain/Endpoint.ts"
import { NotLeader } from "../../src/domain/replication/engine/Errors.ts"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../src/layers/server/rpc/ServerSocket.ts"
import * as Stub from "./ProcessStubServices.ts"

export interface Options {
  readonly proposalTimeoutMillis?: number
  readonly port?: number
}

/** Serves until the scope closes. */
export const serve = (
  script: Stub.Script,
  { port = 0, proposalTimeoutMillis = 2_000 }: Options = {}
): ReturnType<typeof served> => served(script, { port, proposalTimeoutMillis })

const served = (script: Stub.Script, { port, proposalTimeoutMillis }: Required<Options>) =>
  Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port }).pipe(
      Layer.provide(NodeFront.layer),
      Layer.provide(Stub.layer({ script, proposalTimeoutMillis }))
    )
  ).pipe(
    Effect.map((context): Endpoint => {
      const { address } = Context.get(context, SocketServer.SocketServer)
      assert(address._tag === "InetAddressV4")
      return { host: "127.0.0.1", port: address.port }
    })
  )

/** Returns the script of a follower that redirects to the leader at `endpoint()`. */
export const following = (
  endpoint: () => Endpoint | undefined,
  { leader, memberId } = { memberId: 1, leader: 2 }
): Stub.Script => {
  const notLeader = Effect.fail(new NotLeader({ leader }))
  return {
    memberId,
    beforeWrite: notLeader,
    cutover: notLeader,
    enableStorage: notLeader,
    rotateDek: () => notLeader,
    peers: () => {
      const at = endpoint()
      return at === undefined ? [] : [{ peer: leader, endpoint: Endpoints.format(at) }]
    }
  }
}

/**
 * Proxies connections to a node. `cut` destroys them, along with the data in flight. `freeze` imitates a
 * stopped process: the kernel accepts connections and bytes, but nothing responds.
 */
export const proxy = Effect.fnUntraced(function* ({ host, port }: Endpoint) {
  const sockets = new Set<net.Socket>()
  let connectionCount = 0
  let acceptedCount = 0
  let isFrozen = false
  const server = net.createServer((inbound) => {
    connectionCount += 1
    acceptedCount += 1
    inbound.once("close", () => {
      connectionCount -= 1
    })
    const outbound = net.connect(port, host)
    for (const socket of [inbound, outbound]) {
      sockets.add(socket)
      socket.on("error", () => {})
    }
    if (!isFrozen) inbound.pipe(outbound).pipe(inbound)
  })
  const freeze = Effect.sync(() => {
    isFrozen = true
    for (const socket of sockets) socket.unpipe().pause()
  })
  const thaw = Effect.sync(() => {
    isFrozen = false
  })
  const cut = Effect.sync(() => {
    for (const socket of sockets) socket.destroy()
    sockets.clear()
  })
  const stopListening = Effect.sync(() => server.close())
  yield* Effect.addFinalizer(() => Effect.andThen(stopListening, cut))
  yield* Effect.callback<void>((resume) => {
    server.listen(0, "127.0.0.1", () => resume(Effect.void))
  })
  const endpoint: Endpoint = { host: "127.0.0.1", port: (server.address() as net.AddressInfo).port }
  return {
    endpoint,
    cut,
    freeze,
    /** Ends the freeze, for new connections only. */
    thaw,
    /** Stops listening and cuts all connections. */
    close: Effect.andThen(stopListening, cut),
    connectionCount: () => connectionCount,
    acceptedCount: () => acceptedCount
  }
})
