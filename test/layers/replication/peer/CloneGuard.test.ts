/** SPEC §3: a clone does not lock out its original, and a member that really restarts is accepted. */
import { connect } from "node:net"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Result from "effect/Result"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import type { OpeningId } from "../../../../src/domain/Ids.ts"
import * as Handshake from "../../../../src/domain/replication/peer/Handshake.ts"
import * as Dial from "../../../../src/layers/replication/peer/Dial.ts"
import * as StatePullSocket from "../../../../src/layers/replication/peer/StatePullSocket.ts"
import * as Tls from "../../../../src/layers/replication/peer/Tls.ts"
import { StatePull } from "../../../../src/services/replication/StatePull.ts"
import { allKnown, member, numbered, until } from "../../../contracts/Transport.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf, openingOf, peerOf } from "../../../support/PeerIdentities.ts"
import { type Member, openMember, rogue } from "../../../support/SocketMembers.ts"
import { socketPeer } from "../../../support/SocketPeer.ts"
import { proxy } from "../../../support/StubNode.ts"

type Place = Pick<Member, "address" | "id">

const nextStart = { bootCount: 2, openingId: "e".repeat(32) as OpeningId }
const settings = { peerConnectTimeoutMillis: 60_000, peerStallMillis: 60_000 }

const pinned = ({ address, id }: Place) => ({
  ...peerOf(id, address.port),
  pin: identityOf(id).pin
})

/** Greets `to` as the next start of the member `from`. Returns "welcome", "ignored" or a refusal's reason. */
const greet = Effect.fnUntraced(
  function* (
    from: Place,
    to: Place,
    {
      keyOf = from.id,
      start = nextStart,
      type = "hello" as Parameters<typeof Dial.greeted>[0]
    } = {}
  ) {
    const { clusterId, groupId, ...opening } = openingOf(from.id, start)
    const node = { ...opening, endpoint: "", address: Endpoint.format(from.address) }
    const body = Handshake.encode({ clusterId, groupId, node, to: member(to.id) })
    const socket = yield* Effect.orDie(Dial.dialled(to.address, Tls.keysOf(identityOf(keyOf))))
    const answer = yield* Dial.asked(to.address, socket, { type, body })
    if (answer.type !== "refusal") return answer.type
    return Result.getOrThrow(Handshake.decodeRefusal(answer.body)).reason
  },
  Effect.scoped,
  Effect.orElseSucceed(() => "ignored")
)

const delivered = (from: Member, to: Member, number: number) =>
  until(
    () => to.post.numbersFrom(from.id).includes(number),
    () => from.post.transport.send([numbered(from.id, to.id, number)])
  )

const openCluster = Effect.gen(function* () {
  const log = new LogLines()
  const members = yield* Effect.forEach([1, 2, 3], (id) =>
    Effect.provide(openMember(id, { keyOf: id, settings }), Logger.layer([log.logger]))
  )
  const peersOf = (self: Member) => members.filter((other) => other !== self)
  for (const self of members) self.post.transport.setPeers(peersOf(self).map(pinned), allKnown)
  const pairs = members.flatMap((from) => peersOf(from).map((to) => [from, to] as const))
  for (const [from, to] of pairs) yield* delivered(from, to, 1)
  return { log, pairs }
})

describe("a clone of a running member", () => {
  it.live("is ignored on every kind of connection, and each member logs it once", () =>
    Effect.gen(function* () {
      const { log, pairs } = yield* openCluster
      for (const [from, to] of pairs) {
        for (const type of ["hello", "pull", "requests", "transfer"] as const) {
          expect(yield* greet(from, to, { type })).toBe("ignored")
        }
        expect(to.seen.get(incarnationOf(from.id))).toMatchObject({ bootCount: 1 })
        yield* delivered(from, to, 2)
      }
      expect(log.all.map(({ message }) => message)).toEqual(
        pairs.map(([{ id }]) => expect.stringContaining(`127.0.0.1 claims to be node n${id}`))
      )
    })
  )

  it.live(
    "is refused with the specific reason if it has a wrong node key, an old boot count or another address",
    () =>
      Effect.gen(function* () {
        const { log, pairs } = yield* openCluster
        const [from, to] = pairs[0]!
        const start = { ...nextStart, bootCount: 1 }
        expect(yield* greet(from, to, { start })).toBe("diskRolledBack")
        expect(yield* greet({ ...from, address: to.address }, to)).toBe("otherAddress")
        while (!to.events.some((event) => "reason" in event && event.reason === "otherKey")) {
          expect(yield* greet(from, to, { keyOf: 4 })).toBe("otherKey")
        }
        expect(log.all).toEqual([])
      })
  )
})

describe("a connection from a restarted member", () => {
  it.live(
    "is ignored as a possible clone while the receiver's first dial to that member is pending, and accepted once that dial fails",
    () =>
      Effect.gen(function* () {
        const one = yield* openMember(1, { keyOf: 1, settings })
        one.seen.set(incarnationOf(2), openingOf(2))
        const { port, sockets } = yield* rogue(() => {})
        const two = { id: 2, address: { host: "127.0.0.1", port } }
        one.post.transport.setPeers([pinned(two)], allKnown)
        yield* until(() => sockets.length > 0)
        expect(yield* greet(two, one)).toBe("ignored")
        sockets[0]!.destroy()
        yield* until(() => sockets.length > 1)
        expect(yield* greet(two, one)).toBe("welcome")
      })
  )

  it.live("is repeated for the pull of a state, until the donor's dial has failed", () =>
    Effect.gen(function* () {
      const one = yield* openMember(1, { keyOf: 1, settings })
      one.seen.set(incarnationOf(2), openingOf(2))
      const { port, sockets } = yield* rogue(() => {})
      const two = { id: 2, address: { host: "127.0.0.1", port } }
      one.post.transport.setPeers([pinned(two)], allKnown)
      yield* until(() => sockets.length > 0)
      // The donor's dial fails only after it has ignored the first pull.
      const relay = yield* rogue((socket) => {
        const donor = connect(one.address).on("error", () => {})
        socket.pipe(donor).pipe(socket)
        donor.on("close", () => {
          for (const each of [socket, sockets[0]!]) each.destroy()
        })
      })
      const donor = pinned({ id: 1, address: { ...one.address, port: relay.port } })
      const { parts } = socketPeer(2, { keyOf: 2, opening: nextStart, settings })
      yield* StatePull.use(({ pull }) => pull({ donor, own: undefined }, () => Effect.void)).pipe(
        Effect.provide(Layer.provide(StatePullSocket.layer(two.address), parts)),
        Effect.ignore,
        Effect.raceFirst(until(() => one.seen.get(incarnationOf(2))?.bootCount === 2))
      )
      expect(one.seen.get(incarnationOf(2))).toMatchObject(nextStart)
    })
  )

  it.live("is accepted although a power cut has left the old connections half open", () =>
    Effect.gen(function* () {
      const settings = { peerStallMillis: 200, peerConnectTimeoutMillis: 500 }
      const [one, two] = [yield* openMember(1, { settings }), yield* openMember(2, { settings })]
      const [toOne, toTwo] = [yield* proxy(one.address), yield* proxy(two.address)]
      one.post.transport.setPeers([peerOf(2, toTwo.endpoint.port)], allKnown)
      two.post.transport.setPeers([peerOf(1, toOne.endpoint.port)], allKnown)
      yield* Effect.all([
        delivered(one, two, 1),
        delivered(two, one, 1),
        toOne.freeze,
        toTwo.freeze
      ])
      const restarted = yield* openMember(2, { opening: nextStart, settings })
      restarted.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
      yield* delivered(restarted, one, 2)
      expect(one.seen.get(incarnationOf(2))).toEqual(nextStart)
    }).pipe(Effect.provide(Logger.layer([])))
  )

  it.live("is accepted by a member that restarts at the same moment", () =>
    Effect.gen(function* () {
      const open = (id: number) => openMember(id, { keyOf: id, opening: nextStart, settings })
      const [one, two] = [yield* open(1), yield* open(2)]
      one.seen.set(incarnationOf(2), openingOf(2))
      two.seen.set(incarnationOf(1), openingOf(1))
      one.post.transport.setPeers([pinned(two)], allKnown)
      two.post.transport.setPeers([pinned(one)], allKnown)
      yield* Effect.all([delivered(one, two, 1), delivered(two, one, 1)])
      expect([...one.seen.values(), ...two.seen.values()]).toEqual([nextStart, nextStart])
    })
  )
})
