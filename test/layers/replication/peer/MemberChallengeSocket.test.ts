/** SPEC §14 over real sockets, including a node that is silent, hangs up, or answers another challenge. */
import { createServer, type Socket } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import * as CapabilityAnswer from "../../../../src/domain/encryption/capability/CapabilityAnswer.ts"
import * as Formats from "../../../../src/domain/encryption/capability/Formats.ts"
import { ClusterId, Incarnation, NodeName } from "../../../../src/domain/Ids.ts"
import * as Frame from "../../../../src/domain/replication/peer/Frame.ts"
import * as AdmissionChallenge from "../../../../src/layers/node/joining/Challenge.ts"
import * as MemberChallengeSocket from "../../../../src/layers/replication/peer/MemberChallengeSocket.ts"
import * as TransportSocket from "../../../../src/layers/replication/peer/TransportSocket.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { MemberChallenge } from "../../../../src/services/replication/MemberChallenge.ts"
import * as Contract from "../../../contracts/MemberChallenge.ts"
import { openingOf } from "../../../support/PeerIdentities.ts"
import { socketPeer } from "../../../support/SocketPeer.ts"

const challenge = {
  requestId: 5n,
  nonce: Buffer.alloc(32),
  clusterId: ClusterId.make("c".repeat(32)),
  keys: []
}
const node = {
  nodeName: NodeName.make("n2"),
  incarnation: Incarnation.make("2".repeat(32)),
  memberId: undefined
}
const answerTo = (requestId: bigint, epoch: number): Buffer => {
  const body = CapabilityAnswer.encode({
    requestId,
    member: undefined,
    nodeName: node.nodeName,
    incarnation: node.incarnation,
    encryption: "ready",
    epoch,
    epochTakenBy: undefined,
    softwareVersion: "0.1.0",
    formats: Formats.own,
    proofs: []
  })
  return Buffer.concat([Frame.header("capability", body.length), body])
}

/** Returns the outcome of challenging a node that reacts with `behave`. */
const challengeNode = (behave: (socket: Socket) => void) =>
  Effect.gen(function* () {
    const port = yield* Effect.acquireRelease(
      Effect.callback<{ readonly server: ReturnType<typeof createServer>; readonly port: number }>(
        (resume) => {
          const server = createServer((socket) => {
            socket.on("error", () => {})
            socket.once("data", () => behave(socket))
          })
          server.listen(0, "127.0.0.1", () => {
            const address = server.address()
            assert(typeof address === "object" && address !== null)
            resume(Effect.succeed({ server, port: address.port }))
          })
        }
      ),
      ({ server }) => Effect.sync(() => server.close())
    )
    const { ask } = yield* MemberChallenge
    return yield* ask({ ...node, address: { host: "127.0.0.1", port: port.port } }, challenge)
  }).pipe(Effect.provide(MemberChallengeSocket.layer), Effect.scoped)

describe("a capability challenge (asking a node what it supports) over a socket", () => {
  it.live("uses the answer to its own request, and skips other answers", () =>
    Effect.gen(function* () {
      const answer = yield* challengeNode((socket) => {
        socket.write(answerTo(4n, 1))
        socket.write(answerTo(5n, 2))
      })
      assert.strictEqual(answer.epoch, 2)
    })
  )

  it.live("fails as `silent` if only answers to earlier requests arrive", () =>
    Effect.gen(function* () {
      const detail = yield* Effect.flip(challengeNode((socket) => socket.end(answerTo(4n, 1))))
      assert.strictEqual(detail, "silent")
    })
  )

  it.live("asks again if the node closes the connection without an answer", () =>
    Effect.gen(function* () {
      let count = 0
      const answer = yield* challengeNode((socket) => {
        count += 1
        socket.end(count < 4 ? "" : answerTo(5n, 2))
      })
      assert.deepStrictEqual([answer.epoch, count], [2, 4])
    })
  )

  it.live(
    "fails as `silent` if the node closes the connection, and as `unreadable` if the answer is malformed",
    () =>
      Effect.gen(function* () {
        assert.strictEqual(yield* Effect.flip(challengeNode((socket) => socket.end())), "silent")
        const garbled = Buffer.concat([Frame.header("capability", 3), Buffer.from("abc")])
        assert.strictEqual(
          yield* Effect.flip(challengeNode((socket) => socket.write(garbled))),
          "unreadable"
        )
      })
  )
})

/** Starts member 2 behind its transport, and newcomer 4 on the port where it waits for admission. */
const open = Effect.gen(function* () {
  const [four, nobody] = (yield* keptPorts(2)) as [number, number]
  const { parts } = socketPeer(2)
  const built = yield* Layer.build(Layer.merge(parts, Contract.memberOf(2)))
  const listen = { host: "127.0.0.1", port: 0 }
  const { address } = yield* TransportSocket.open({
    listen,
    clientEndpoint: Effect.succeed(undefined)
  }).pipe(Effect.provideContext(built))
  const candidate = (id: number, at: Endpoint) => {
    const { incarnation, memberId, nodeName } = openingOf(id)
    return { nodeName, incarnation, memberId, address: at }
  }
  const waiting = { host: "127.0.0.1", port: four }
  yield* AdmissionChallenge.listen(waiting, openingOf(4)).pipe(Effect.provideContext(built))
  return {
    challenges: yield* Effect.provide(MemberChallenge, MemberChallengeSocket.layer),
    member: candidate(2, address),
    memberKeystore: Context.get(built, Keystore),
    newcomer: { ...candidate(4, waiting), memberId: undefined },
    nobody: candidate(3, { host: "127.0.0.1", port: nobody })
  }
}).pipe(Effect.orDie)

Contract.suite("sockets", open)
