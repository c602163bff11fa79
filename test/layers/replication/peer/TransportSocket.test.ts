/**
 * SPEC §3, §9: members over real sockets, with peers that are slow, dead, hostile, cloned or rolled back.
 * Unknown nodes use a bounded amount of memory.
 */
import { connect, type Socket } from "node:net"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Metric from "effect/Metric"
import type { OpeningId, Pin } from "../../../../src/domain/Ids.ts"
import * as Frame from "../../../../src/domain/replication/peer/Frame.ts"
import * as Handshake from "../../../../src/domain/replication/peer/Handshake.ts"
import * as PeerMessages from "../../../../src/domain/replication/peer/PeerMessages.ts"
import * as Dial from "../../../../src/layers/replication/peer/Dial.ts"
import * as SnapshotTransferContract from "../../../contracts/SnapshotTransfer.ts"
import * as TransportContract from "../../../contracts/Transport.ts"
import { incarnationOf, peerOf } from "../../../support/PeerIdentities.ts"
import {
  framed,
  greetingOf,
  type Member,
  openMember,
  rogue
} from "../../../support/SocketMembers.ts"
import type { SocketPeerOptions } from "../../../support/SocketPeer.ts"

const { installSnapshot } = SnapshotTransferContract
const { allKnown, numbered, until } = TransportContract

const introduce = (...members: ReadonlyArray<Member>) => {
  for (const { id, post } of members) {
    const others = members.filter((other) => other.id !== id)
    post.transport.setPeers(
      others.map((other) => peerOf(other.id, other.address.port)),
      allKnown
    )
  }
}

const refusals = ({ events }: Member) =>
  events.flatMap((event) => (event._tag === "PeerRefused" ? [event.reason] : []))

const openMembers = Effect.fnUntraced(function* (count: number) {
  const members = yield* Effect.forEach(
    Array.from({ length: count }, (_, at) => at + 1),
    (id) => Effect.orDie(openMember(id))
  )
  introduce(...members)
  return members.map(({ post }) => post)
})

TransportContract.suite("TCP", openMembers)
SnapshotTransferContract.suite("TCP", openMembers)

const live = (name: string, body: () => Effect.Effect<void, unknown, never>) => it.live(name, body)
const scoped = <A, E>(body: Effect.Effect<A, E, import("effect/Scope").Scope>) =>
  Effect.scoped(body)

describe("members that dial each other (SPEC §3, §9)", () => {
  live("record each other's boot count and client endpoint", () =>
    scoped(
      Effect.gen(function* () {
        const [one, two] = [yield* openMember(1), yield* openMember(2)]
        introduce(one, two)
        const isUp = ({ post }: Member) => post.transport.connections()[0]!.isConnected
        yield* until(() => isUp(one) && isUp(two))
        expect(one.seen.get(incarnationOf(2))).toMatchObject({ bootCount: 1 })
        expect(one.post.transport.connections()[0]).toMatchObject({ endpoint: "client-of-2:1" })
        expect(refusals(one)).toEqual([])
      })
    )
  )

  live(
    "keep a peer's client endpoint when its pin changes, and forget it when its incarnation changes",
    () =>
      scoped(
        Effect.gen(function* () {
          const [one, two] = [yield* openMember(1), yield* openMember(2)]
          introduce(one, two)
          const { connections, setPeers } = one.post.transport
          yield* until(() => connections()[0]!.isConnected)
          const peer = { ...peerOf(2, two.address.port), pin: "ab".repeat(32) as Pin }
          setPeers([peer], allKnown)
          expect(connections()).toMatchObject([{ isConnected: false, endpoint: "client-of-2:1" }])
          setPeers([{ ...peer, incarnation: incarnationOf(3) }], allKnown)
          expect(connections()[0]!.endpoint).toBeUndefined()
        })
      )
  )

  live("export metrics for each peer, until that peer is removed", () =>
    scoped(
      Effect.gen(function* () {
        const [one, two] = [yield* openMember(1), yield* openMember(2)]
        introduce(one, two)
        yield* until(
          () => two.post.messages.length > 0,
          () => one.post.transport.send([numbered(1, 2, 1)])
        )
        const seriesOf = (name: string) =>
          Effect.map(Metric.snapshot, (all) =>
            all.filter(({ attributes, id }) => id === name && attributes?.node === "n1")
          )
        const sent = yield* seriesOf("sealog_peer_sent_bytes_total")
        expect(sent).toMatchObject([{ attributes: { peer: "n2", group: "0" } }])
        const { bytesSent } = one.post.transport.connections()[0]!
        expect(bytesSent).toBeGreaterThan(0)
        expect(sent[0]!.state).toMatchObject({ count: bytesSent })
        expect((yield* seriesOf("sealog_peer_connected"))[0]!.state).toEqual({ value: 1 })
        one.post.transport.setPeers([], allKnown)
        yield* until(() => one.post.transport.connections().length === 0)
        yield* Effect.yieldNow
        expect(yield* seriesOf("sealog_peer_connected")).toEqual([])
      })
    )
  )

  it.live.each<readonly [string, SocketPeerOptions["opening"]]>([
    ["otherCluster", { clusterId: "f".repeat(32) as never }],
    ["otherGroup", { groupId: 3 as never }],
    ["otherName", { nodeName: "other" as never }],
    ["otherIncarnation", { incarnation: incarnationOf(7) }]
  ])(
    "refuse each other with the reason %s if an identity is unexpected, do not log each attempt, and deliver no message",
    ([reason, opening]) =>
      scoped(
        Effect.gen(function* () {
          const one = yield* openMember(1)
          const two = yield* openMember(2, opening === undefined ? {} : { opening })
          introduce(one, two)
          const sending = () => two.post.transport.send([numbered(2, 1, 1)])
          yield* until(() => two.post.unreachable.length > 5, sending)
          // Each side logs at most twice: when it refuses, and when it is refused.
          for (const at of [one, two]) {
            expect(new Set(refusals(at))).toEqual(new Set([reason]))
            expect(refusals(at).length).toBeLessThanOrEqual(2)
          }
          expect([one.post.messages, two.post.messages]).toEqual([[], []])
        })
      )
  )

  live(
    "refuse a peer that runs on a copied or rolled-back disk, until its boot count exceeds the last one seen",
    () =>
      scoped(
        Effect.gen(function* () {
          const one = yield* openMember(1)
          const twin = { bootCount: 5, openingId: "e".repeat(32) as OpeningId }
          one.seen.set(incarnationOf(2), twin)
          const two = yield* openMember(2, { opening: { bootCount: 5 } })
          introduce(one, two)
          yield* until(() => refusals(one).length > 0)
          expect(refusals(one)).toEqual(["diskRolledBack"])
          expect(one.seen.get(incarnationOf(2))).toEqual(twin)
          const three = yield* openMember(2, { opening: { bootCount: 6 } })
          introduce(one, three)
          yield* until(
            () => one.post.messages.length > 0,
            () => three.post.transport.send([numbered(2, 1, 1)])
          )
        })
      )
  )

  live("reconnect after one of them restarts on another port", () =>
    scoped(
      Effect.gen(function* () {
        const one = yield* openMember(1)
        const port = yield* scoped(
          Effect.gen(function* () {
            const two = yield* openMember(2)
            introduce(one, two)
            yield* until(
              () => two.post.messages.length > 0,
              () => one.post.transport.send([numbered(1, 2, 1)])
            )
            return two.address.port
          })
        )
        yield* until(() => one.post.unreachable.length > 0)
        const again = yield* openMember(2, { opening: { bootCount: 2 } })
        expect(again.address.port).not.toBe(port)
        introduce(one, again)
        yield* until(
          () => again.post.messages.length > 0,
          () => one.post.transport.send([numbered(1, 2, 2)])
        )
      })
    )
  )
})

/** Greets as member 2 and then stops reading. */
const welcomeAndStop = (socket: Socket) => {
  socket.once("data", () => {
    socket.pause()
    socket.write(framed("welcome", greetingOf(2)))
  })
}

describe("a peer that is slow, dead or hostile", () => {
  live("costs bounded memory if it stops reading, and delays no other peer", () =>
    scoped(
      Effect.gen(function* () {
        const settings = { peerQueueBytesMax: 1 << 20, peerQueueCountMax: 1000 }
        const one = yield* openMember(1, { settings })
        const three = yield* openMember(3)
        const { port } = yield* rogue(welcomeAndStop)
        one.post.transport.setPeers([peerOf(2, port), peerOf(3, three.address.port)], allKnown)
        three.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
        const slow = () => one.post.transport.connections().find(({ peer }) => peer === 2)!
        yield* until(() => slow().isConnected)
        const entry = { term: 1, index: 1, kind: "normal", data: Buffer.alloc(256 << 10) } as never
        const large = {
          ...numbered(1, 2, 0),
          _tag: "Append",
          previous: { term: 0, index: 0 },
          entries: [entry]
        } as never
        for (let at = 0; at < 400; at++) one.post.transport.send([large])
        expect(slow().messagesDropped).toBeGreaterThan(200)
        yield* until(
          () => three.post.numbersFrom(1).includes(5),
          () => one.post.transport.send([numbered(1, 3, 5)])
        )
      })
    )
  )

  live("is dialled again if it stops reading for too long", () =>
    scoped(
      Effect.gen(function* () {
        const one = yield* openMember(1, { settings: { peerStallMillis: 30 } })
        const { port, sockets } = yield* rogue(welcomeAndStop)
        one.post.transport.setPeers([peerOf(2, port)], allKnown)
        const filling = () => {
          const entry = { term: 1, index: 1, kind: "normal", data: Buffer.alloc(1 << 20) } as never
          const previous = { term: 0, index: 0 }
          const large = { ...numbered(1, 2, 0), _tag: "Append", previous, entries: [entry] }
          for (let at = 0; at < 8; at++) one.post.transport.send([large as never])
        }
        yield* until(() => sockets.length > 1, filling)
      })
    )
  )

  live("is disconnected and dialled again if it never answers the handshake", () =>
    scoped(
      Effect.gen(function* () {
        const one = yield* openMember(1, { settings: { peerConnectTimeoutMillis: 30 } })
        const { port, sockets } = yield* rogue(() => {})
        one.post.transport.setPeers([peerOf(2, port)], allKnown)
        yield* until(() => sockets.length > 2)
        expect(one.post.unreachable.length).toBeGreaterThan(1)
      })
    )
  )

  /** Sends these bytes to a member, waits until it hangs up, and returns its reply. */
  const say = (to: Member, bytes: Buffer) =>
    Effect.callback<Buffer>((resume) => {
      const chunks: Array<Buffer> = []
      const socket = connect({ host: "127.0.0.1", port: to.address.port }, () => {
        socket.write(bytes)
      })
      socket.on("data", (more) => chunks.push(more))
      socket.on("error", () => {})
      socket.on("close", () => resume(Effect.succeed(Buffer.concat(chunks))))
    })

  live(
    "gets no reply if it speaks another protocol, and a refusal if it uses an unknown protocol version",
    () =>
      scoped(
        Effect.gen(function* () {
          const one = yield* openMember(1, { settings: { peerConnectTimeoutMillis: 200 } })
          expect(yield* say(one, Buffer.from("GET / HTTP/1.1\r\n\r\n"))).toHaveLength(0)
          expect(yield* say(one, Frame.header("hello", 1 << 20))).toHaveLength(0)
          expect(yield* say(one, Buffer.alloc(0))).toHaveLength(0)
          const greeting = greetingOf(2)
          greeting[7] = 9
          const reply = yield* say(one, framed("hello", greeting))
          const refusal = Handshake.decodeRefusal(reply.subarray(Frame.headerBytes))
          expect(refusal).toMatchObject({ success: { reason: "protocolUnknown" } })
        })
      )
  )

  live(
    "is accepted if its handshake arrived while this node's thread was blocked for longer than the time-out",
    () =>
      scoped(
        Effect.gen(function* () {
          const timeoutMillis = 3_000
          const settings = { peerConnectTimeoutMillis: timeoutMillis }
          const one = yield* openMember(1, { settings })
          one.post.transport.setPeers([peerOf(2, 1)], allKnown)
          const socket = yield* Dial.dialled(one.address)
          // The node accepts connections in order, so it has accepted `socket` once it closes this one.
          yield* say(one, Buffer.from("GET / HTTP/1.1\r\n\r\n"))
          const answer = yield* Effect.forkChild(socket.first, { startImmediately: true })
          socket.send("hello", greetingOf(2))
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, timeoutMillis + 100)
          expect((yield* Fiber.join(answer))?.type).toBe("welcome")
        })
      )
  )

  live("cannot prevent a member from connecting by opening a thousand idle connections", () =>
    scoped(
      Effect.gen(function* () {
        const patient = { peerConnectionsMax: 8, peerConnectTimeoutMillis: 60_000 }
        const [one, two] = [yield* openMember(1, { settings: patient }), yield* openMember(2)]
        let open = 0
        const strangers = Array.from({ length: 1_000 }, () => {
          const socket = connect({ host: "127.0.0.1", port: one.address.port })
          socket.on("connect", () => (open += 1))
          socket.on("error", () => {})
          return socket.on("close", () => (open -= 1))
        })
        yield* until(() => strangers.every(({ connecting }) => !connecting) && open <= 8)
        introduce(one, two)
        yield* until(
          () => one.post.messages.length > 0 && two.post.messages.length > 0,
          () => {
            one.post.transport.send([numbered(1, 2, 1)])
            two.post.transport.send([numbered(2, 1, 1)])
          }
        )
        // The member took one place for its messages, and one to ask for the release.
        expect(open, "the others have their places still").toBe(6)
        for (const socket of strangers) socket.destroy()
      })
    )
  )

  live("is logged as refused only once, even if it claims ten different member ids", () =>
    scoped(
      Effect.gen(function* () {
        const one = yield* openMember(1)
        one.post.transport.setPeers([], allKnown)
        for (let id = 100; id < 110; id += 1) yield* say(one, framed("hello", greetingOf(id)))
        expect(refusals(one)).toEqual(["notAMember"])
      })
    )
  )

  it.live.each<readonly [string, Buffer]>([
    ["a malformed message", Buffer.from("???")],
    ["a snapshot without its bytes", PeerMessages.encode([installSnapshot(2, 1)])]
  ])("is disconnected if it sends invalid data after its handshake: %s", ([, body]) =>
    scoped(
      Effect.gen(function* () {
        const one = yield* openMember(1)
        one.post.transport.setPeers([peerOf(2, 1)], allKnown)
        const nonsense = Buffer.concat([Frame.header("messages", body.length), body])
        const socket = yield* Effect.promise(
          () =>
            new Promise<Socket>((resolve) => {
              const dialled = connect({ host: "127.0.0.1", port: one.address.port }, () => {
                dialled.write(framed("hello", greetingOf(2)))
              })
              dialled.once("data", () => resolve(dialled))
            })
        )
        const closed = new Promise((resolve) => socket.once("close", resolve))
        socket.on("error", () => {})
        socket.write(nonsense)
        yield* Effect.promise(() => closed)
        expect(one.post.messages).toEqual([])
      })
    )
  )
})
