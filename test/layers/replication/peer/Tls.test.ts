/** SPEC §9: members with pins authenticate each other by their keys, and no other node can intercept them. */
import { connect, type Socket } from "node:net"
import * as tls from "node:tls"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as MemberChallengeSocket from "../../../../src/layers/replication/peer/MemberChallengeSocket.ts"
import * as PeerTls from "../../../../src/layers/replication/peer/Tls.ts"
import { MemberChallenge } from "../../../../src/services/replication/MemberChallenge.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import * as SnapshotTransferContract from "../../../contracts/SnapshotTransfer.ts"
import * as TransportContract from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf, openingOf, peerOf } from "../../../support/PeerIdentities.ts"
import {
  framed,
  greetingOf,
  type Member,
  openMember,
  rogue
} from "../../../support/SocketMembers.ts"

const { allKnown, numbered, until } = TransportContract

const { clusterId } = openingOf(1)

const pinned = (id: number, port: number) => ({ ...peerOf(id, port), pin: identityOf(id).pin })
const keyed = (id: number, keyOf = id) => openMember(id, { keyOf })

const reasons = ({ events }: Member) =>
  events.flatMap((event) => (event._tag === "PeerRefused" ? [event.reason] : []))

/** Starts a proxy to this port that records all traffic. */
const tapped = Effect.fnUntraced(function* (port: number) {
  const passed: Array<Buffer> = []
  const { port: tap } = yield* rogue((near) => {
    const far = connect({ host: "127.0.0.1", port })
    for (const [from, to] of [
      [near, far],
      [far, near]
    ] as const) {
      from.on("data", (bytes: Buffer) => {
        passed.push(bytes)
        to.write(bytes)
      })
      from.on("error", () => {})
      from.on("close", () => to.destroy())
    }
  })
  return { port: tap, passed: () => Buffer.concat(passed) }
})

const openMembers = Effect.fnUntraced(function* (count: number) {
  const ids = Array.from({ length: count }, (_, at) => at + 1)
  const members = yield* Effect.forEach(ids, (id) => Effect.orDie(keyed(id)))
  for (const { id, post } of members) {
    const others = members.filter((other) => other.id !== id)
    post.transport.setPeers(
      others.map((other) => pinned(other.id, other.address.port)),
      allKnown
    )
  }
  return members.map(({ post }) => post)
})

TransportContract.suite("TLS", openMembers)
SnapshotTransferContract.suite("TLS", openMembers)

const live = <E>(name: string, body: () => Effect.Effect<void, E, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

/** Returns the bytes that a socket receives before it is closed. */
const readUntilClosed = (socket: Socket) =>
  Effect.callback<Buffer>((resume) => {
    const chunks: Array<Buffer> = []
    socket.on("data", (bytes: Buffer) => chunks.push(bytes))
    socket.on("error", () => {})
    socket.on("close", () => resume(Effect.succeed(Buffer.concat(chunks))))
  })

const reach = (from: Member, to: Member) =>
  until(
    () => to.post.numbersFrom(from.id).length > 0,
    () => from.post.transport.send([numbered(from.id, to.id, 1)])
  )

describe("members with pins", () => {
  live("encrypt their handshake, unlike members without pins", () =>
    Effect.gen(function* () {
      for (const [peer, isClear] of [
        [pinned, false],
        [peerOf, true]
      ] as const) {
        const [one, two] = [yield* keyed(1), yield* keyed(2)]
        const way = yield* tapped(two.address.port)
        one.post.transport.setPeers([peer(2, way.port)], allKnown)
        two.post.transport.setPeers([peer(1, one.address.port)], allKnown)
        yield* reach(one, two)
        const passed = way.passed()
        expect(passed.length).toBeGreaterThan(100)
        expect(passed.includes("SEALOGP")).toBe(isClear)
      }
    })
  )

  live("refuse a peer whose node key does not match its pin, whichever side dials", () =>
    Effect.gen(function* () {
      const [one, impostor] = [yield* keyed(1), yield* keyed(2, 3)]
      one.post.transport.setPeers([pinned(2, impostor.address.port)], allKnown)
      // The impostor only accepts connections: it has no working address to dial.
      impostor.post.transport.setPeers([peerOf(1, 1)], allKnown)
      yield* until(() => reasons(one).length > 0)
      expect(reasons(one)).toEqual(["otherKey"])
      expect(reasons(impostor), "nobody has greeted it").toEqual([])

      const [two, dialler] = [yield* keyed(2), yield* keyed(1, 3)]
      two.post.transport.setPeers([pinned(1, 1)], allKnown)
      dialler.post.transport.setPeers([pinned(2, two.address.port)], allKnown)
      yield* until(() => reasons(dialler).length > 0 && reasons(two).length > 0)
      expect([reasons(two), reasons(dialler)]).toEqual([["otherKey"], ["otherKey"]])
      expect([one, two, impostor, dialler].flatMap(({ post }) => post.messages)).toEqual([])
    })
  )

  live("disconnect a peer that claims to be a member over plaintext", () =>
    Effect.gen(function* () {
      const one = yield* keyed(1)
      one.post.transport.setPeers([pinned(2, 1)], allKnown)
      const socket = connect({ host: "127.0.0.1", port: one.address.port })
      socket.write(framed("hello", greetingOf(2)))
      expect(yield* readUntilClosed(socket)).toHaveLength(0)
      expect([...one.seen], "its opening is not kept").toEqual([])
    })
  )

  live("disconnect a peer without a node key, or with another protocol or TLS version", () =>
    Effect.gen(function* () {
      const patient = { peerConnectTimeoutMillis: 60_000 }
      const one = yield* openMember(1, { keyOf: 1, settings: patient })
      one.post.transport.setPeers([pinned(2, 1)], allKnown)
      const dialled = (options: tls.ConnectionOptions) =>
        readUntilClosed(tls.connect({ host: "127.0.0.1", port: one.address.port, ...options }))
      const keys = PeerTls.keysOf(identityOf(2))
      expect(yield* dialled({ rejectUnauthorized: false })).toHaveLength(0)
      expect(yield* dialled({ ...keys, ALPNProtocols: ["h2"] })).toHaveLength(0)
      expect(yield* dialled({ ...keys, ALPNProtocols: [] })).toHaveLength(0)
      const older = tls.createSecureContext({ maxVersion: "TLSv1.2" })
      expect(yield* dialled({ ...keys, secureContext: older })).toHaveLength(0)
    })
  )

  live(
    "send capability challenges over TLS, and refuse a challenged node whose key does not match its pin",
    () =>
      Effect.gen(function* () {
        const { ask } = yield* MemberChallenge
        const challengeWithKey = Effect.fnUntraced(function* (keyOf: number) {
          const { address, post } = yield* keyed(2, keyOf)
          post.transport.setPeers([], allKnown)
          const way = yield* tapped(address.port)
          const row = { ...pinned(2, way.port), incarnation: incarnationOf(2), memberId: undefined }
          const question = { requestId: 5n, nonce: Buffer.alloc(32), clusterId, keys: [] }
          const detail = yield* Effect.flip(ask(row, question))
          return { detail, isClear: way.passed().includes("SEALOG") }
        })
        // The members in these tests have no capability handler, so they hang up.
        expect(yield* challengeWithKey(2)).toEqual({ detail: "silent", isClear: false })
        expect(yield* challengeWithKey(3)).toEqual({ detail: "otherKey", isClear: false })
      }).pipe(
        Effect.provide(MemberChallengeSocket.layer),
        Effect.provideService(NodeIdentity, identityOf(1))
      )
  )

  live("exchange messages with a member that has not applied the pins yet", () =>
    Effect.gen(function* () {
      const [one, lagging] = [yield* keyed(1), yield* keyed(2)]
      lagging.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
      one.post.transport.setPeers([pinned(2, lagging.address.port)], allKnown)
      yield* reach(one, lagging)
      yield* reach(lagging, one)
      expect([reasons(one), reasons(lagging)]).toEqual([[], []])
      lagging.post.transport.setPeers([pinned(1, one.address.port)], allKnown)
      lagging.post.messages.length = 0
      one.post.messages.length = 0
      yield* reach(one, lagging)
      yield* reach(lagging, one)
    })
  )

  live(
    "refuse a member that connects from a new address, and report it as moved only once its old address is unreachable",
    () =>
      Effect.gen(function* () {
        const one = yield* openMember(1, { keyOf: 1, settings: { peerStallMillis: 500 } })
        const two = yield* keyed(2)
        const copy = yield* openMember(2, { keyOf: 2, opening: { bootCount: 2 } })
        one.post.transport.setPeers([pinned(2, two.address.port)], allKnown)
        two.post.transport.setPeers([pinned(1, one.address.port)], allKnown)
        yield* reach(two, one)
        copy.post.transport.setPeers([pinned(1, one.address.port)], allKnown)
        yield* until(() => reasons(copy).length > 0)
        expect([reasons(copy), reasons(one)]).toEqual([["otherAddress"], ["otherAddress"]])
        const [known] = one.post.transport.connections()
        expect(known).toMatchObject({ isConnected: true, movedTo: undefined })
        expect(one.seen.get(incarnationOf(2))).toMatchObject({ bootCount: 1 })
        // This address has no listener.
        one.post.transport.setPeers([pinned(2, 1)], allKnown)
        const movedTo = () => one.post.transport.connections()[0]!.movedTo
        yield* until(() => movedTo() !== undefined)
        expect([two.address, copy.address]).toContainEqual(movedTo())
      })
  )

  live(
    "close an open connection when its member gets a pin that the peer's node key does not match",
    () =>
      Effect.gen(function* () {
        const [one, impostor] = [yield* keyed(1), yield* keyed(2, 3)]
        one.post.transport.setPeers([peerOf(2, impostor.address.port)], allKnown)
        impostor.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
        yield* reach(impostor, one)
        one.post.transport.setPeers([pinned(2, impostor.address.port)], allKnown)
        const before = one.post.messages.length
        yield* until(
          () => reasons(one).includes("otherKey"),
          () => impostor.post.transport.send([numbered(2, 1, 2)])
        )
        expect(one.post.messages).toHaveLength(before)
        expect(one.post.transport.connections()).toMatchObject([{ isConnected: false }])
      })
  )
})
