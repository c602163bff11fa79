/** SPEC §9: a connection outlives a change of node keys only if its other end has proven the new key. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as KeyProof from "../../../../src/domain/replication/peer/KeyProof.ts"
import type * as Signature from "../../../../src/domain/replication/peer/Signature.ts"
import * as Voucher from "../../../../src/domain/replication/peer/Voucher.ts"
import * as PeerRequests from "../../../../src/layers/base/socket/PeerRequests.ts"
import * as Dial from "../../../../src/layers/replication/peer/Dial.ts"
import * as Tls from "../../../../src/layers/replication/peer/Tls.ts"
import { type KeySealing, NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { allKnown, member, numbered, until } from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf, peerOf } from "../../../support/PeerIdentities.ts"
import { greetingOf, type Member, openMember } from "../../../support/SocketMembers.ts"

const newKey = identityOf(22)

const know = (node: Member, { address, id }: Member, key = identityOf(id)) =>
  node.post.transport.setPeers([{ ...peerOf(id, address.port), pin: key.pin }], {
    ...allKnown,
    isPinned: true
  })
const connectionOf = ({ post }: Member) => post.transport.connections()[0]!

/** Connects member 1 and member 2. `renew` gives member 2 a new key, which it announces. */
const open = Effect.gen(function* () {
  let other: typeof newKey | undefined
  const identity = NodeIdentity.of({
    ...identityOf(2),
    get other() {
      return other
    },
    sealing: { newestPin: () => (other ?? identityOf(2)).pin } as KeySealing
  })
  const vouchers: Array<Signature.Signature> = []
  const keys = {
    told: () => new Map(),
    vouchers: () => [],
    admit: () => Effect.void,
    keep: (voucher: Signature.Signature) => Effect.sync(() => void vouchers.push(voucher))
  }
  const requests = yield* Layer.build(Layer.fresh(PeerRequests.layer))
  const one = yield* openMember(1, { keyOf: 1 })
  const two = yield* openMember(2, { keys }).pipe(
    Effect.provideService(NodeIdentity, identity),
    Effect.provideContext(requests)
  )
  const { wayTo } = yield* Effect.provideContext(PeerRequests.PeerRequests, requests)
  const connect = Effect.suspend(() => {
    know(one, two)
    know(two, one)
    return until(() => connectionOf(one).isConnected && connectionOf(two).isConnected)
  })
  const renew = () => {
    other = newKey
    two.post.transport.announceKey!()
  }
  return { connect, one, renew, two, vouchers, wayTo }
})

for (const moment of ["before", "after"] as const) {
  it.live(
    `no message is lost when a member's pin changes, if the member generated its new node key ${moment} it connected`,
    () =>
      Effect.gen(function* () {
        const { connect, one, renew, two, vouchers } = yield* open
        if (moment === "before") renew()
        yield* connect
        if (moment === "after") renew()
        yield* until(() => connectionOf(one).announcedPin === newKey.pin)
        // A round trip lets the proof on the other connection arrive too.
        one.post.transport.send([numbered(1, 2, 1)])
        yield* until(() => two.post.numbersFrom(1).length === 1)

        know(one, two, newKey)
        expect(connectionOf(one).isConnected).toBe(true)
        one.post.transport.send([numbered(1, 2, 2)])
        two.post.transport.send([numbered(2, 1, 3)])
        yield* until(() => two.post.numbersFrom(1).length + one.post.numbersFrom(2).length === 3)

        const { clusterId, incarnation, memberId } = openingOf(2)
        const subject = { clusterId, memberId, incarnation, pin: newKey.pin }
        yield* until(() => vouchers.some((voucher) => Voucher.isFor(voucher, subject)))
      })
  )
}

it.live(
  "a member regards its connection for forwarded requests as outdated as soon as it has a new node key",
  () =>
    Effect.gen(function* () {
      const { connect, renew, wayTo } = yield* open
      yield* connect
      const before = wayTo(member(1))!
      expect(PeerRequests.isSame(before, wayTo(member(1))!)).toBe(true)
      renew()
      expect(PeerRequests.isSame(before, wayTo(member(1))!)).toBe(false)
    })
)

it.live(
  "when a member's pin changes, the connections to and from a peer that has only the old node key are closed",
  () =>
    Effect.gen(function* () {
      const { connect, one, two } = yield* open
      yield* connect
      know(one, two, newKey)
      expect(connectionOf(one).isConnected).toBe(false)
      yield* until(() => connectionOf(two).refusal?.reason === "otherKey")
    })
)

it.live(
  "a connection closes at a change of the node key if its proof of the new key was made for another connection",
  () =>
    Effect.gen(function* () {
      const one = yield* openMember(1, { keyOf: 1 })
      const two = { id: 2, address: { port: 1 } } as Member
      know(one, two)
      const socket = yield* Dial.dialled(one.address, Tls.keysOf(identityOf(2)))
      const another = yield* Dial.dialled(one.address, Tls.keysOf(identityOf(2)))
      socket.send("keyProof", KeyProof.encode(newKey.privateKey, another.binding!))
      const answer = yield* Dial.asked(one.address, socket, { type: "hello", body: greetingOf(2) })
      expect([answer.type, connectionOf(one).announcedPin]).toEqual(["welcome", newKey.pin])
      socket.onFrame = () => {}
      know(one, two, newKey)
      yield* socket.closed
    })
)

it("a proof that a peer holds a node key is valid only for that key and for the TLS connection it was made for", () => {
  const [binding, another] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)]
  const bytes = KeyProof.encode(newKey.privateKey, binding)
  const proof = Result.getOrThrow(KeyProof.decode(bytes))
  expect(KeyProof.isOf(proof, newKey.pin, binding)).toBe(true)
  expect(KeyProof.isOf(proof, newKey.pin, another)).toBe(false)
  expect(KeyProof.isOf(proof, identityOf(2).pin, binding)).toBe(false)
  expect(Result.isFailure(KeyProof.decode(bytes.subarray(1)))).toBe(true)
})
