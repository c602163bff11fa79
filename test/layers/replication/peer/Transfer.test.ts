/** Tests a transfer between two sockets when one side misbehaves (SPEC §16). */
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { MemberId } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as PeerMessages from "../../../../src/domain/replication/peer/PeerMessages.ts"
import type { PeerSocket } from "../../../../src/layers/replication/peer/Socket.ts"
import * as PeerTransfer from "../../../../src/layers/replication/peer/Transfer.ts"
import { installSnapshot } from "../../../contracts/SnapshotTransfer.ts"
import { numbered, until } from "../../../contracts/Transport.ts"
import { peerSockets } from "../../../support/PeerSockets.ts"

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

const brief = { stallMillis: 40 }
const ends = { from: 1 as MemberId, to: 2 as MemberId }
const message = installSnapshot(1, 2)
const endless = Stream.forever(Stream.make(Buffer.alloc(Limits.mebibyte)))
const silent = Stream.fromEffect(Effect.never)

describe("the sender of a snapshot", () => {
  live("gives up on a receiver that neither reads nor answers", () =>
    Effect.gen(function* () {
      const { farSocket, near } = yield* peerSockets
      farSocket.pause()
      const failed = yield* Effect.flip(PeerTransfer.send(near, message, endless, brief))
      expect(failed).toMatchObject({ reason: "stalled", peer: 2 })
    })
  )

  live("waits for a slow receiver that sends keep-alives", () =>
    Effect.gen(function* () {
      const { far, near } = yield* peerSockets
      const install = yield* Deferred.make<void>()
      const receiving = PeerTransfer.receive(far, ends, () => Deferred.await(install), brief)
      yield* Effect.forkScoped(receiving)
      const sending = yield* Effect.forkScoped(
        PeerTransfer.send(near, message, Stream.make(Buffer.from("all")), brief)
      )
      // Wait longer than the sender's time-out for silence, which equals four of these keep-alive frames.
      yield* until(() => near.bytesReceived >= 12 * 5)
      yield* Deferred.succeed(install, undefined)
      yield* until(() => sending.pollUnsafe() !== undefined)
      expect(sending.pollUnsafe()).toMatchObject({ _tag: "Success" })
    })
  )

  live("fails with `receiverFailed` if the receiver replies with an unknown outcome code", () =>
    Effect.gen(function* () {
      const { far, near } = yield* peerSockets
      far.onFrame = () => far.send("outcome", Buffer.from([7]))
      const failed = yield* Effect.flip(PeerTransfer.send(near, message, silent, brief))
      expect(failed).toMatchObject({ reason: "receiverFailed" })
    })
  )
})

describe("the receiver of a snapshot", () => {
  /** Returns the outcome for the receiver when the far end behaves like `send`. */
  const receiving = Effect.fnUntraced(function* (send: (far: PeerSocket) => void) {
    const { far, near } = yield* peerSockets
    const drained = yield* Deferred.make<void, unknown>()
    const receive = PeerTransfer.receive(
      near,
      ends,
      (_, bytes) => Effect.onExit(Stream.runDrain(bytes), (exit) => Deferred.done(drained, exit)),
      brief
    )
    near.trust(Limits.snapshotFrameBytesMax + 1)
    const outcome = yield* Effect.forkScoped(Effect.exit(receive))
    send(far)
    return { drained: Deferred.await(drained), outcome, near, far }
  })
  const begin = (far: PeerSocket) => far.send("messages", PeerMessages.encode([message]))

  live(
    "gives up on a sender that stops sending, and replies that the snapshot was not installed",
    () =>
      Effect.gen(function* () {
        const outcomes: Array<number> = []
        const { drained } = yield* receiving((far) => {
          far.onFrame = ({ body, type }) => {
            if (type === "outcome") outcomes.push(body[0]!)
          }
          begin(far)
          far.send("chunk", Buffer.from("some"))
        })
        expect(yield* Effect.flip(drained)).toMatchObject({ reason: "stalled", peer: 1 })
        yield* until(() => outcomes.length > 0)
        expect(outcomes).toEqual([0])
      })
  )

  it.live.each<readonly [string, (far: PeerSocket) => void]>([
    [
      "another type of message",
      (far) => far.send("messages", PeerMessages.encode([numbered(1, 2, 1)]))
    ],
    ["two such messages", (far) => far.send("messages", PeerMessages.encode([message, message]))],
    ["snapshot data before the message", (far) => far.send("chunk", Buffer.from("some"))]
  ])(
    "refuses a transfer that does not begin with exactly one InstallSnapshot message: %s",
    ([, send]) =>
      Effect.scoped(
        Effect.gen(function* () {
          const { outcome } = yield* receiving(send)
          yield* until(() => outcome.pollUnsafe() !== undefined)
          const exit = outcome.pollUnsafe()
          expect(JSON.stringify(exit)).toContain("broken")
        })
      )
  )

  it.live.each<readonly [string, (far: PeerSocket) => void]>([
    ["an oversized frame", (far) => far.send("chunk", Buffer.alloc(Limits.mebibyte))],
    ["a frame of the wrong type", (far) => far.send("hello", Buffer.from("?"))],
    [
      "data after the end",
      (far) => [far.send("end", Buffer.alloc(0)), far.send("chunk", Buffer.alloc(1))]
    ]
  ])("closes the connection if the sender violates the protocol: %s", ([, send]) =>
    Effect.scoped(
      Effect.gen(function* () {
        const { far } = yield* receiving((socket) => {
          begin(socket)
          send(socket)
        })
        far.onFrame = () => {}
        yield* far.closed
      })
    )
  )
})
