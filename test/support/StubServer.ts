/** A node's client port in front of stub services. */
import { assert } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../src/layers/server/rpc/ServerSocket.ts"
import * as Stub from "./ProcessStubServices.ts"

/** Serves until the scope closes. */
export const serve = (script: Stub.Script, proposalTimeoutMillis = 2_000) =>
  Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(NodeFront.layer),
      Layer.provide(Stub.layer({ script, proposalTimeoutMillis }))
    )
  ).pipe(
    Effect.map((context) => {
      const { address } = Context.get(context, SocketServer.SocketServer)
      assert(address._tag === "InetAddressV4")
      return { host: "127.0.0.1", port: address.port }
    })
  )
