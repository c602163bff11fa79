/** SPEC §9: incomplete requests use a bounded amount of memory, and do not block other clients for long. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import type { NodeSettings } from "../../../../src/services/node/NodeConfig.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import * as Sockets from "../../../support/Sockets.ts"

const serve = (settings: Partial<NodeSettings>) =>
  Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(NodeConfigLive.layer(settings)),
      Layer.provide(NodeFront.layer),
      Layer.provide(
        Stub.layer({ script: { beforeWrite: Effect.void }, proposalTimeoutMillis: 2_000 })
      )
    )
  ).pipe(
    Effect.map((context) => {
      const { address } = Context.get(context, SocketServer.SocketServer)
      assert(address._tag === "InetAddressV4")
      return { host: "127.0.0.1", port: address.port }
    })
  )

/** The length of a frame of 8 MiB less one byte, as LEB128, and a first byte. */
const frameStart = Buffer.from([0xff, 0xff, 0xff, 0x03, 0x01])

describe("clients that send only the start of a large request", () => {
  it.live(
    "are disconnected once another large request waits for the node's memory, and do not delay small requests",
    () =>
      Effect.gen(function* () {
        const to = yield* serve({ clientStallMillis: 1_000 })
        const held = yield* Effect.forEach(Array(16).keys(), () => Sockets.connecting(to))
        for (const { socket } of held) socket.write(frameStart)
        const client = yield* PlainClient.connect(to)
        yield* client.put("small", "v")
        const large = yield* Effect.forkChild(
          client.put("large", new Uint8Array(Limits.mebibyte)),
          {
            startImmediately: true
          }
        )
        // A connection reads its requests in order, so a second connection shows that others do not wait.
        const other = yield* PlainClient.connect(to)
        yield* other.put("small", "w")
        yield* Fiber.join(large)
        assert.isTrue(held.some(({ isClosed, isEnded }) => isClosed || isEnded))
      })
  )

  it.live("stay connected while no other request waits for memory", () =>
    Effect.gen(function* () {
      const to = yield* serve({ clientStallMillis: 200, clientSilenceMillis: 60_000 })
      const slow = yield* Sockets.connecting(to)
      slow.socket.write(frameStart)
      const client = yield* PlainClient.connect(to)
      const until = performance.now() + 600
      while (performance.now() < until) {
        yield* client.put("large", new Uint8Array(Limits.mebibyte))
      }
      assert.isFalse(slow.isClosed || slow.isEnded)
    })
  )
})
