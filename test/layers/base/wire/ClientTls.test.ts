/** SPEC §21: the handshake authenticates the client by its key, and the node as part of its cluster. */
import * as tls from "node:tls"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as RpcClient from "effect/rpc/RpcClient"
import type * as Scope from "effect/Scope"
import * as SocketServer from "effect/socket/SocketServer"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import type { Access } from "../../../../src/domain/membership/grants/Access.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as SocketDial from "../../../../src/layers/base/socket/Dial.ts"
import * as NodeTls from "../../../../src/layers/base/socket/NodeTls.ts"
import * as RpcConnection from "../../../../src/layers/base/wire/Connection.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { ClusterKey } from "../../../../src/services/encryption/ClusterKey.ts"
import type { NodeSettings } from "../../../../src/services/node/NodeConfig.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import { following, serve } from "../../../support/StubNode.ts"

const keyOf = (seed: number) => NodeKey.ofSeed(Buffer.alloc(32, seed))
const [cluster, app, stranger] = [1, 2, 3].map(keyOf) as [
  NodeKey.PrivateKey,
  NodeKey.PrivateKey,
  NodeKey.PrivateKey
]
const fingerprint = NodeKey.pinOf(cluster)
const access: Access = new Map([
  ["app", { name: "app", role: "write", prefix: new Uint8Array(), pin: NodeKey.pinOf(app) }]
])

/** Counts the writes that a node has started. */
const counted = () => {
  const written = { count: 0 }
  const beforeWrite = Effect.sync(() => {
    written.count += 1
  })
  return { written, beforeWrite }
}

const served = Effect.fnUntraced(function* (
  current: () => NodeKey.PrivateKey | undefined = () => cluster,
  settings: Partial<NodeSettings> = {},
  caughtUp: Effect.Effect<void> = Effect.void
) {
  const { beforeWrite, written } = counted()
  const context = yield* Layer.build(
    RpcServerSocket.layer({ host: "0.0.0.0", port: 0 }).pipe(
      Layer.provide(NodeConfigLive.layer(settings)),
      Layer.provide(NodeFront.layer),
      Layer.provide(
        Stub.layer({
          script: { beforeWrite, caughtUp, access: () => access },
          proposalTimeoutMillis: 500
        })
      ),
      Layer.provide(
        Layer.succeed(ClusterKey, {
          current,
          all: () => [cluster, current() ?? cluster],
          keyIdOf: () => undefined
        })
      )
    )
  )
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  return { at: { host: "127.0.0.1", port: address.port }, written }
})

const live = <E>(name: string, body: () => Effect.Effect<void, E, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

/** Connects with these options and returns everything received until the server closes the connection. */
const responseTo = (options: tls.ConnectionOptions) =>
  Effect.callback<string>((resume) => {
    let received = ""
    const socket = tls.connect(options, () => socket.write("anybody there?"))
    socket.on("data", (bytes) => {
      received += String(bytes)
    })
    socket.on("error", () => {})
    socket.on("close", () => resume(Effect.succeed(received)))
  })

describe("a node that accepts remote clients over TLS", () => {
  live("serves a client with a known TLS key, and refuses a client with an unknown TLS key", () =>
    Effect.gen(function* () {
      const { at, written } = yield* served()
      const client = yield* PlainClient.connect(at, { credentials: { key: app, fingerprint } })
      yield* client.put("k", "v")
      expect(written.count).toBe(1)
      const other = yield* PlainClient.connect(at, {
        credentials: { key: stranger, fingerprint }
      })
      expect(yield* Effect.flip(other.put("k", "v"))).toMatchObject({ reason: "unknown" })
      expect(written.count).toBe(1)
    })
  )

  live(
    "keeps an active client connected beyond the idle time-out, and limits each client to its share of connections",
    () =>
      Effect.gen(function* () {
        const silenceMillis = 2_000
        const { at } = yield* served(() => cluster, {
          clientSilenceMillis: silenceMillis,
          clientConnectionsMax: 8
        })
        const credentials = { key: app, fingerprint }
        const client = yield* PlainClient.connect(at, { credentials })
        const until = (yield* Clock.currentTimeMillis) + 1.5 * silenceMillis
        while ((yield* Clock.currentTimeMillis) < until) yield* client.put("k", "v")
        yield* PlainClient.connect(at, { credentials })
        // The limit is two, a quarter of eight.
        const third = PlainClient.connect(at, { credentials })
        expect((yield* Effect.flip(third))._tag).toBe("EndpointUnreachable")
        yield* PlainClient.connect(at, { credentials: { key: stranger, fingerprint } })
      })
  )

  live(
    "catches up with the log, and then serves a connecting client, if it does not have the cluster key yet",
    () =>
      Effect.gen(function* () {
        let key: NodeKey.PrivateKey | undefined
        const catchesUp = Effect.sync(() => {
          key = cluster
        })
        const { at, written } = yield* served(() => key, {}, Effect.delay(catchesUp, 50))
        const client = yield* PlainClient.connect(at, { credentials: { key: app, fingerprint } })
        yield* client.put("k", "v")
        expect(written.count).toBe(1)
      })
  )

  live(
    "disconnects a client that uses plaintext, presents no TLS key, or speaks another protocol",
    () =>
      Effect.gen(function* () {
        const { at } = yield* served()
        const inClear = yield* Effect.flip(PlainClient.connect(at))
        expect(inClear._tag).toBe("EndpointUnreachable")
        expect(
          yield* responseTo({ ...at, ALPNProtocols: ["sealog/1"], rejectUnauthorized: false })
        ).toBe("")
        expect(yield* responseTo({ ...at, ...NodeTls.keysOf(app, ["h2"]) })).toBe("")
      })
  )

  live(
    "is unreachable until it has its TLS keys, and is rejected by a client with another cluster's fingerprint",
    () =>
      Effect.gen(function* () {
        let key: NodeKey.PrivateKey | undefined
        const { at } = yield* served(() => key)
        const connecting = Effect.scoped(
          PlainClient.connect(at, { credentials: { key: app, fingerprint } })
        )
        expect((yield* Effect.flip(connecting))._tag).toBe("EndpointUnreachable")
        key = stranger
        // A client with the earlier fingerprint is still served.
        yield* connecting
        const ofAnother = { key: app, fingerprint: NodeKey.pinOf(app) }
        const asking = Effect.scoped(PlainClient.connect(at, { credentials: ofAnother }))
        const { message } = yield* Effect.flip(asking)
        expect(message).toMatch(/not have the fingerprint in this access file.*sealog access list/)
      })
  )
})

describe("a follower that has not yet applied the grants that restrict access", () => {
  live(
    "forwards an unauthenticated client's write and returns the leader's AccessDenied, and nothing is written",
    () =>
      Effect.gen(function* () {
        const { beforeWrite, written } = counted()
        const leader = yield* serve({ beforeWrite, access: () => access })
        const client = yield* PlainClient.connect(yield* serve(following(() => leader)))
        const refusal = yield* Effect.flip(client.put("k", "v"))
        expect(refusal).toMatchObject({ _tag: "AccessDenied", reason: "notProven" })
        expect(written.count).toBe(0)
      })
  )
})

describe("a plaintext request from the node's own machine", () => {
  live("gains no access by naming a caller in its headers", () =>
    Effect.gen(function* () {
      const { beforeWrite, written } = counted()

      const at = yield* serve({ beforeWrite, access: () => access })
      const connection = yield* RpcConnection.open("here", SocketDial.withoutTls(at))
      for (const caller of ["operator", NodeKey.pinOf(app)]) {
        const put = connection.ask((rpc) =>
          RpcClient.withHeaders(rpc.KvPut({ key: Buffer.of(1), value: Buffer.of(2) }), {
            "sealog-caller": caller
          })
        )
        expect(yield* Effect.flip(put)).toMatchObject({ _tag: "AccessDenied", reason: "notProven" })
      }
      expect(written.count).toBe(0)
    })
  )
})
