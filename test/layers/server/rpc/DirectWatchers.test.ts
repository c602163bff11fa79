/** SPEC §22: watchers on the direct path share messages, but not rights, acknowledgements or bytes. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import * as SocketServer from "effect/socket/SocketServer"
import * as Limits from "../../../../src/domain/Limits.ts"
import type { Grant } from "../../../../src/domain/membership/grants/Access.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as ChangeFrame from "../../../../src/domain/server/api/ChangeFrame.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import { FrameCollector } from "../../../../src/domain/server/api/FrameCollector.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as SocketDial from "../../../../src/layers/base/socket/Dial.ts"
import * as ClientTls from "../../../../src/layers/base/wire/ClientTls.ts"
import * as RpcConnection from "../../../../src/layers/base/wire/Connection.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { ClusterKey } from "../../../../src/services/encryption/ClusterKey.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { ready } from "../../../support/NodeCalls.ts"
import * as Sockets from "../../../support/Sockets.ts"
import * as UnreadingClient from "../../../support/UnreadingClient.ts"

const key = Buffer.from("k")
const span = { _tag: "Prefix", prefix: key } as const
const keyOf = (seed: number) => NodeKey.ofSeed(Buffer.alloc(32, seed))
const cluster = keyOf(9)

/** The test changes the grants in place, so only a check before each frame can notice a change. */
const served = Effect.gen(function* () {
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  yield* Context.get(node, Watch).keep({})
  const access = new Map<string, Grant>()
  const server = RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
    Layer.provide(NodeFront.layer),
    Layer.provide([
      Layer.succeed(AccessAdmin, { ...Context.get(node, AccessAdmin), current: () => access }),
      Layer.succeed(ClusterKey, {
        current: () => cluster,
        all: () => [cluster],
        keyIdOf: () => undefined
      })
    ])
  )
  const context = yield* Effect.provideContext(Layer.build(server), node)
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const to = { host: "127.0.0.1", port: address.port }
  return {
    access,
    to,
    depths: Context.get(node, Telemetry).depths,
    put: (value: Uint8Array = key) => Context.get(node, KvStore).put(key, value),
    asClient: (name: string, seed: number) => {
      access.set(name, { name, role: "read", prefix: key, pin: NodeKey.pinOf(keyOf(seed)) })
      const credentials = { key: keyOf(seed), fingerprint: NodeKey.pinOf(cluster) }
      return RpcConnection.open(name, ClientTls.dialled(credentials, to))
    }
  }
})

/** Opens a watch, takes its first mark, and returns an effect that takes the next response. */
const watching = Effect.fnUntraced(function* ({ ask }: RpcConnection.RpcConnection) {
  const pull = yield* ask((rpc) => Stream.toPull(rpc.Watch({ span })))
  yield* pull
  return Effect.map(pull, (responses) => responses.flat())
})

/** Opens watches on a bare socket, and collects the messages that arrive after their first marks. */
const bareWatchers = Effect.fnUntraced(function* (
  to: Effect.Success<typeof served>["to"],
  count: number,
  spanOf: (id: number) => unknown = () => span
) {
  const client = yield* UnreadingClient.connecting(to)
  const [collector, splitter] = [new FrameCollector(), new DirectMessage.Splitter()]
  const messages: Array<{ ids: ReadonlyArray<number>; revisions: Array<number> }> = []
  client.socket.on("data", (chunk: Buffer) => {
    for (const { bytes } of splitter.split(collector.add(chunk))) {
      const message = Result.getOrThrow(DirectMessage.decode(bytes))
      assert(message._tag === "Changes")
      const sets = Result.getOrThrow(ChangeFrame.decode(message.frame))
      messages.push({ ids: message.ids, revisions: sets.map(({ revision }) => revision) })
    }
  })
  client.socket.resume()
  for (let directId = 1; directId <= count; directId++)
    client.request("Watch", { span: spanOf(directId), directId }, 1)
  yield* Sockets.until(() => messages.length === count)
  messages.length = 0
  const acknowledge = (...ids: ReadonlyArray<number>) =>
    client.socket.write(DirectMessage.encode({ _tag: "Acknowledgement", ids }))
  return { acknowledge, client, messages }
})

describe("watchers that get their changes directly, without RPC", () => {
  it.live(
    "get a change in one shared message if they share a connection, but each is paused until it acknowledges its own earlier changes",
    () =>
      Effect.gen(function* () {
        const { put, to } = yield* served
        const { acknowledge, messages } = yield* bareWatchers(to, 2)
        // The mark was the first of eight frames.
        for (let count = 0; count < 10; count++) yield* put()
        yield* Sockets.until(() => messages.length === 7)
        acknowledge(2)
        yield* Sockets.until(() => messages.length === 8)
        expect(messages).toEqual([
          ...[1, 2, 3, 4, 5, 6, 7].map((revision) => ({ ids: [1, 2], revisions: [revision] })),
          { ids: [2], revisions: [8, 9, 10] }
        ])
      })
  )

  it.live(
    "have their access checked before each change is sent, so that only a watcher whose client was removed fails with AccessDenied",
    () =>
      Effect.gen(function* () {
        const { access, asClient, put } = yield* served
        const kept = yield* watching(yield* asClient("kept", 1))
        const removed = yield* watching(yield* asClient("removed", 2))
        yield* put()
        expect([yield* kept, yield* removed]).toMatchObject([[{ revision: 1 }], [{ revision: 1 }]])
        access.delete("removed")
        yield* put()
        expect(yield* kept).toMatchObject([{ revision: 2 }])
        expect(yield* Effect.flip(removed)).toMatchObject({ _tag: "AccessDenied" })
      })
  )

  it.live(
    "need the right to read a key to wait for it, when the wait begins and when it ends",
    () =>
      Effect.gen(function* () {
        const { access, asClient, put } = yield* served
        yield* put()
        const { ask } = yield* asClient("waiter", 1)
        const waitFor = (key: Uint8Array) =>
          ask((rpc) => Stream.toPull(rpc.Watch({ span: Span.only(key), isKeyWait: true })))
        const foreign = yield* waitFor(Buffer.from("other"))
        expect(yield* Effect.flip(foreign)).toMatchObject({ _tag: "AccessDenied" })
        const first = yield* waitFor(key)
        yield* first
        yield* put()
        expect(yield* Effect.flip(first)).toMatchObject({ _tag: "Done" })
        const revoked = yield* waitFor(key)
        yield* revoked
        access.delete("waiter")
        yield* put()
        expect(yield* Effect.flip(revoked)).toMatchObject({ _tag: "AccessDenied" })
      })
  )

  it.live(
    "each get their own copy of a change, and a slow watcher misses nothing and delays no other",
    () =>
      Effect.gen(function* () {
        const { put, to } = yield* served
        const connection = yield* RpcConnection.open("node", SocketDial.withoutTls(to))
        const [quick, slow] = [yield* watching(connection), yield* watching(connection)]
        const revisions = Array.from({ length: 40 }, (_, at) => at + 1)
        for (const revision of revisions) {
          yield* put()
          const sets = yield* quick
          expect(sets).toMatchObject([{ revision }])
          sets[0]!.changes[0]!.key.fill(0)
        }
        const received: Array<Effect.Success<typeof slow>[number]> = []
        while (received.length < revisions.length) received.push(...(yield* slow))
        expect(received.map(({ changes, revision }) => [revision, changes[0]!.key[0]])).toEqual(
          revisions.map((revision) => [revision, key[0]])
        )
      })
  )

  it.live(
    "hold at most 8 MiB of the node's memory if their connection does not read, and free it when the connection closes",
    () =>
      Effect.gen(function* () {
        const { depths, put, to } = yield* served
        // Watchers of one span could share one message, which would fit into the socket's buffers.
        const ownSpan = (id: number) => ({
          _tag: "Between",
          from: key,
          until: Buffer.from(`k${id}`)
        })
        const { client } = yield* bareWatchers(to, 300, ownSpan)
        client.socket.pause()
        yield* put(new Uint8Array(Limits.valueBytesMax))
        yield* Sockets.until(() => depths.answerBytes() > 4 * Limits.mebibyte)
        assert.isAtMost(depths.answerBytes(), 8 * Limits.mebibyte)
        client.kill()
        yield* Sockets.until(() => depths.answerBytes() === 0)
      })
  )
})
