/** SPEC §16: a snapshot is produced only as fast as its client reads it. */
import { assert, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as SocketServer from "effect/socket/SocketServer"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as RpcClientSocket from "../../../../src/layers/client/RpcClientSocket.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import * as StreamWindow from "../../../../src/layers/server/rpc/StreamWindow.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { SnapshotSaver } from "../../../../src/services/replication/SnapshotSaver.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import * as Sockets from "../../../support/Sockets.ts"

const pieceCount = 200
/** The RPC client queues 16 pieces, and its reader takes up to 16 more at once. */
const heldMax = 2 * 16 + StreamWindow.aheadMax

const serve = Effect.fnUntraced(function* (
  save: SnapshotSaver["Service"]["save"],
  clientStallMillis: number
) {
  const context = yield* Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }).pipe(
      Layer.provide(NodeConfigLive.layer({ clientStallMillis })),
      Layer.provide(NodeFront.layer),
      Layer.provide(Layer.mock(SnapshotSaver, { save })),
      Layer.provideMerge(
        Stub.layer({ script: { beforeWrite: Effect.void }, proposalTimeoutMillis: 2_000 })
      )
    )
  )
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const client = yield* RpcClientSocket.connect({ host: "127.0.0.1", port: address.port })
  return { client, context }
})

it.live(
  "a node produces a snapshot stream only as fast as its client reads, and ends the stream if the client stops reading",
  () =>
    Effect.gen(function* () {
      const counts = { made: 0, ended: 0 }
      const reservations = new Set<number>()
      const end = Effect.sync(() => {
        counts.ended += 1
      })
      const pieces: Stream.Stream<Uint8Array> = Stream.unfold(0, (at) =>
        Effect.sync(() => {
          if (at === pieceCount) return undefined
          reservations.add(Context.get(context, Telemetry).depths.answerBytes())
          counts.made += 1
          return [new Uint8Array(64 * 1024).fill(at), at + 1] as const
        })
      )
      const save = Effect.as(
        Effect.addFinalizer(() => end),
        pieces
      )
      const { client, context } = yield* serve(save, 1_000)
      let receivedCount = 0
      yield* client.snapshotSave((piece) =>
        Effect.gen(function* () {
          expect(piece[0]).toBe(receivedCount)
          // This reader is slower than the node, so the stream ends while pieces wait for the queue.
          const aheadCount = Math.min(pieceCount, receivedCount + 16 + StreamWindow.aheadMax)
          if (counts.made < aheadCount) yield* Sockets.until(() => counts.made >= aheadCount)
          expect(counts.made - receivedCount).toBeLessThanOrEqual(heldMax)
          receivedCount += 1
        })
      )
      expect([receivedCount, counts.ended]).toEqual([pieceCount, 1])
      // Each piece had its room before it was built.
      expect([...reservations]).toEqual([Limits.answerBytesMax])

      yield* Effect.forkChild(client.snapshotSave(() => Effect.never))
      yield* Sockets.until(() => counts.ended === 2)
      expect(counts.made).toBeLessThanOrEqual(pieceCount + heldMax)
    })
)

it.live("a node waits as long as the largest piece of a snapshot takes on the slowest link", () =>
  Effect.gen(function* () {
    // The node must wait for acknowledgements, which the client sends only as its reader proceeds.
    const pieces = [new Uint8Array(3 * Limits.mebibyte), ...Array(2 * heldMax).fill(Buffer.of(1))]
    const save = Effect.succeed(Stream.rechunk(Stream.fromIterable<Uint8Array>(pieces), 1))
    const { client } = yield* serve(save, 400)
    let receivedCount = 0
    yield* client.snapshotSave(() => (receivedCount++ === 0 ? Effect.sleep(1_000) : Effect.void))
    expect(receivedCount).toBe(pieces.length)
  })
)
