/** An RPC client that sends valid requests but never reads, so the responses pile up until it disconnects. */
import { connect, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as Schema from "effect/Schema"
import type * as Endpoint from "../../src/domain/Endpoint.ts"
import { frameBytesMax, SealogApi } from "../../src/domain/server/api/SealogApi.ts"

export interface UnreadingClient {
  /** Sends `count` requests for the key at once. */
  readonly get: (key: string, count: number) => void
  /** Sends `count` equal requests of any operation at once. */
  readonly request: (tag: string, payload: unknown, count: number) => void
  readonly ping: () => void
  /** Resets the connection, as the kernel does for a killed process that has unread data. */
  readonly kill: () => void
  readonly socket: Socket
}

/** Connects a client, whose socket is destroyed when the scope closes. */
export const connecting = (to: Endpoint.Endpoint) =>
  Effect.gen(function* () {
    const { codecFor, makeUnsafe } = yield* RpcSerialization.RpcSerialization
    const { encode } = makeUnsafe()
    const socket = yield* Effect.acquireRelease(
      Effect.callback<Socket>((resume) => {
        const opened = connect({ ...to, noDelay: true })
        opened.on("error", () => {})
        opened.pause()
        opened.once("connect", () => resume(Effect.succeed(opened)))
      }),
      (opened) => Effect.sync(() => opened.destroy())
    )
    let lastId = 0
    const send = (message: unknown) => socket.write(encode(message) as Uint8Array)
    const client: UnreadingClient = {
      socket,
      get: (key, count) => client.request("KvGet", { key: Buffer.from(key), stale: false }, count),
      request: (tag, payload, count) => {
        const codec = codecFor(SealogApi.requests.get(tag)!.payloadSchema)
        const request = Schema.encodeUnknownSync(codec as Schema.Codec<unknown>)(payload)
        for (let at = 0; at < count; at++) {
          lastId += 1
          send({ _tag: "Request", id: `${lastId}`, tag, payload: request, headers: [] })
        }
      },
      ping: () => send({ _tag: "Ping" }),
      kill: () => socket.resetAndDestroy()
    }
    return client
  }).pipe(Effect.provide(RpcSerialization.layerSchemaBinary({ maxFrameSize: frameBytesMax })))
