/** SPEC §9: a node accepts a peer that claims to be a newer member only if a known member vouches for it. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import type { MembershipVerdict } from "../../../../src/domain/membership/members/MembershipVerdict.ts"
import type { PinTable } from "../../../../src/domain/replication/peer/PinTable.ts"
import type * as Signature from "../../../../src/domain/replication/peer/Signature.ts"
import * as Voucher from "../../../../src/domain/replication/peer/Voucher.ts"
import * as MemberChallengeSocket from "../../../../src/layers/replication/peer/MemberChallengeSocket.ts"
import * as PeerTrust from "../../../../src/layers/replication/peer/Trust.ts"
import type { Capability } from "../../../../src/services/encryption/Capability.ts"
import { MemberChallenge } from "../../../../src/services/replication/MemberChallenge.ts"
import type { Ask } from "../../../../src/services/replication/Newcomers.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import type { PeerKeys } from "../../../../src/services/storage/PeerKeys.ts"
import * as TransportContract from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf, peerOf } from "../../../support/PeerIdentities.ts"
import { type Member, openMember } from "../../../support/SocketMembers.ts"
import { socketPeer } from "../../../support/SocketPeer.ts"

const { allKnown, member, numbered, until } = TransportContract

const pinned = (id: number, port: number) => ({ ...peerOf(id, port), pin: identityOf(id).pin })

/** Keeps the peer keys in memory, where the test can inspect them. */
const keysOf = (
  admissionPins: PinTable = new Map(),
  initialVouchers: ReadonlyArray<Signature.Signature> = []
) => {
  let vouchers = initialVouchers
  return {
    told: () => admissionPins,
    vouchers: () => vouchers,
    admit: () => Effect.void,
    keep: (voucher) =>
      Effect.sync(() => {
        vouchers = Voucher.withNewest(vouchers, voucher)
      })
  } satisfies PeerKeys["Service"]
}

const voucherOf = (id: number, signer: number) => {
  const { clusterId, incarnation, memberId } = openingOf(id)
  const subject = { clusterId, memberId, incarnation, pin: identityOf(id).pin }
  return Voucher.of(subject, identityOf(signer).privateKey)
}

const reasons = ({ events }: Member) =>
  events.flatMap((event) => (event._tag === "PeerRefused" ? [event.reason] : []))

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

/** Member 1 knows member 2, which is offline, and does not know member 4. */
const lagging = Effect.fnUntraced(function* (keys = keysOf(), answer?: Ask) {
  const one = yield* openMember(1, { keyOf: 1, keys, ...(answer && { answer }) })
  const configuration = { nextMemberId: member(3), isPinned: true }
  one.post.transport.setPeers([pinned(2, 1)], configuration)
  return one
})

const newer = Effect.fnUntraced(function* (
  one: Member,
  keys: PeerKeys["Service"] | undefined,
  keyOf = 4
) {
  const four = yield* openMember(4, { keyOf, ...(keys === undefined ? {} : { keys }) })
  four.post.transport.setPeers([pinned(1, one.address.port)], allKnown)
  return four
})

const speaks = (from: Member, to: Member) =>
  until(
    () => to.post.numbersFrom(from.id).length > 0,
    () => from.post.transport.send([numbered(from.id, to.id, 1)])
  )

describe("a member that joined after this node's last known configuration", () => {
  live("is accepted with a voucher from a known member, even one that is down", () =>
    Effect.gen(function* () {
      const one = yield* lagging()
      const four = yield* newer(one, keysOf(new Map(), [voucherOf(4, 9), voucherOf(4, 2)]))
      yield* speaks(four, one)
      yield* speaks(one, four)
    })
  )

  live(
    "is refused if its voucher is missing, is for another node, or is signed by an unknown node",
    () =>
      Effect.gen(function* () {
        const one = yield* lagging()
        const wrong: ReadonlyArray<readonly [PeerKeys["Service"] | undefined, number]> = [
          [undefined, 4],
          [keysOf(), 4],
          [keysOf(new Map(), [voucherOf(5, 2), voucherOf(4, 9)]), 4],
          // This node has the voucher of another member, but its own key.
          [keysOf(new Map(), [voucherOf(4, 2)]), 9]
        ]
        for (const [keys, keyOf] of wrong) {
          const four = yield* newer(one, keys, keyOf)
          yield* until(() => reasons(four).length > 0)
          expect(reasons(four)).toEqual(["notVouched"])
        }
        expect(one.post.messages).toEqual([])
      })
  )

  live("is refused despite its voucher until a known member confirms its membership", () =>
    Effect.gen(function* () {
      let standing: MembershipVerdict | undefined
      const one = yield* lagging(keysOf(), () => Effect.sync(() => standing))
      const four = yield* newer(one, keysOf(new Map(), [voucherOf(4, 2)]))
      yield* until(() => reasons(four).length > 0)
      expect([reasons(four), one.post.messages]).toEqual([["notConfirmed"], []])
      standing = "member"
      yield* speaks(four, one)
    })
  )

  live("is refused for good once a member says that it was removed", () =>
    Effect.gen(function* () {
      const one = yield* lagging(keysOf(), () => Effect.succeed("removed"))
      const four = yield* newer(one, keysOf(new Map(), [voucherOf(4, 2)]))
      yield* until(() => reasons(four).length > 0)
      expect([reasons(four), one.post.messages]).toEqual([["notAMember"], []])
    })
  )

  live("can, once accepted, sign a voucher that makes this node accept an even newer member", () =>
    Effect.gen(function* () {
      const one = yield* lagging()
      const four = yield* newer(one, keysOf(new Map(), [voucherOf(4, 2)]))
      yield* speaks(four, one)
      const five = yield* openMember(5, { keyOf: 5, keys: keysOf(new Map(), [voucherOf(5, 4)]) })
      five.post.transport.setPeers([pinned(1, one.address.port)], allKnown)
      yield* speaks(five, one)
    })
  )

  live("is accepted if its key matches a pin that this node received at its own admission", () =>
    Effect.gen(function* () {
      const admissionPins = new Map([[member(4), identityOf(4).pin]])
      const one = yield* openMember(1, { keyOf: 1, keys: keysOf(admissionPins) })
      one.post.transport.setPeers([], { nextMemberId: member(1) })
      const impostor = yield* newer(one, keysOf(), 9)
      yield* until(() => reasons(impostor).length > 0)
      expect(reasons(impostor)).toEqual(["notVouched"])
      yield* speaks(yield* newer(one, keysOf()), one)
    })
  )
})

describe("a newcomer that is known only by a voucher", () => {
  live(
    "gets no voucher from the node that accepts it, and is refused once the member that signed its voucher is removed",
    () =>
      Effect.gen(function* () {
        const one = yield* lagging()
        const keys = keysOf(new Map(), [voucherOf(4, 2)])
        const four = yield* newer(one, keys)
        yield* speaks(four, one)
        expect(keys.vouchers()).toEqual([voucherOf(4, 2)])
        // Member 2 is removed, and member 3 is added.
        one.post.transport.setPeers([pinned(3, 1)], { nextMemberId: member(4), isPinned: true })
        yield* until(() => reasons(four).length > 0)
        expect(reasons(four)).toEqual(["notVouched"])
        expect(one.post.transport.connections().map(({ peer }) => peer)).toEqual([3])
      })
  )

  live(
    "gets a voucher from the accepting node once that node's configuration lists it as a member",
    () =>
      Effect.gen(function* () {
        const one = yield* lagging()
        const keys = keysOf(new Map(), [voucherOf(4, 2)])
        const four = yield* newer(one, keys)
        yield* speaks(four, one)
        const rows = [pinned(2, 1), pinned(4, four.address.port)]
        one.post.transport.setPeers(rows, { nextMemberId: member(5), isPinned: true })
        yield* until(() => keys.vouchers().length > 1)
        expect(keys.vouchers()).toEqual([voucherOf(4, 2), voucherOf(4, 1)])
      })
  )

  live("gets no voucher while the members have no pins", () =>
    Effect.gen(function* () {
      const one = yield* openMember(1, { keyOf: 1, keys: keysOf() })
      one.post.transport.setPeers([], { nextMemberId: member(2) })
      const keys = keysOf()
      yield* speaks(yield* newer(one, keys), one)
      expect(keys.vouchers()).toEqual([])
    })
  )
})

live("a joining node refuses a removed member that its replayed log still lists", () =>
  Effect.gen(function* () {
    const admissionPins = new Map([[member(3), identityOf(3).pin]])
    const one = yield* openMember(1, { keyOf: 1, keys: keysOf(admissionPins) })
    const removed = yield* openMember(2, { keyOf: 9 })
    const row = peerOf(2, removed.address.port)
    one.post.transport.setPeers([row], { nextMemberId: member(4) })
    removed.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
    yield* until(() => reasons(removed).length > 0)
    expect(reasons(removed)).toEqual(["notAMember"])
    expect(one.post.transport.connections()).toEqual([])
  })
)

live(
  "a member ignores a capability challenge (a query of what it supports) unless the sender has a member's node key",
  () =>
    Effect.gen(function* () {
      let questionCount = 0
      const capability: Capability["Service"] = {
        answer: () =>
          Effect.suspend(() => {
            questionCount += 1
            return Effect.never
          })
      }
      const settings = { peerConnectTimeoutMillis: 200 }
      const one = yield* openMember(1, { keyOf: 1, capability, settings })
      one.post.transport.setPeers([pinned(2, 1)], { nextMemberId: member(3), isPinned: true })
      const { clusterId, incarnation, nodeName } = openingOf(1)
      const row = { nodeName, incarnation, address: one.address, pin: identityOf(1).pin }
      const question = { requestId: 5n, nonce: Buffer.alloc(32), clusterId, keys: [] }
      const ask = (keyOf: number) =>
        Effect.flatMap(MemberChallenge, (challenges) =>
          Effect.flip(challenges.ask({ ...row, memberId: undefined }, question))
        ).pipe(
          Effect.provide(Layer.fresh(MemberChallengeSocket.layer)),
          Effect.provideService(NodeIdentity, identityOf(keyOf))
        )
      expect([yield* ask(9), questionCount]).toEqual(["silent", 0])
      // The member never answers, so the caller asks four times.
      expect([yield* ask(2), questionCount]).toEqual(["silent", 4])
    })
)

live("members exchange vouchers, and each stores the voucher for its own key", () =>
  Effect.gen(function* () {
    const keys = [keysOf(), keysOf()] as const
    const [one, two] = [
      yield* openMember(1, { keyOf: 1, keys: keys[0] }),
      yield* openMember(2, { keyOf: 2, keys: keys[1] })
    ]
    one.post.transport.setPeers([pinned(2, two.address.port)], { ...allKnown, isPinned: true })
    two.post.transport.setPeers([pinned(1, one.address.port)], { ...allKnown, isPinned: true })
    yield* speaks(one, two)
    yield* speaks(two, one)
    expect(keys.map((kept) => kept.vouchers())).toEqual([[voucherOf(1, 2)], [voucherOf(2, 1)]])
  })
)

live(
  "a node that missed a member's change of node key accepts a newcomer, because that member signs vouchers with its old key too",
  () =>
    Effect.gen(function* () {
      // Member 2 has replaced its key with key 22. Member 1 knows only the previous key.
      const one = yield* lagging()
      const two = yield* openMember(2, { keyOf: 22, previousKeyOf: 2, keys: keysOf() })
      const keys = keysOf()
      const four = yield* openMember(4, { keyOf: 4, keys })
      const configuration = { nextMemberId: member(5), isPinned: true }
      const rowOfTwo = { ...pinned(2, two.address.port), pin: identityOf(22).pin }
      two.post.transport.setPeers([pinned(4, four.address.port)], configuration)
      four.post.transport.setPeers([rowOfTwo], configuration)
      yield* speaks(four, two)
      expect(keys.vouchers()).toEqual([voucherOf(4, 22), voucherOf(4, 2)])
      four.post.transport.setPeers([rowOfTwo, pinned(1, one.address.port)], configuration)
      yield* speaks(four, one)
    })
)

live("a node whose disk hangs still connects, and stores the voucher when the disk returns", () =>
  Effect.gen(function* () {
    const [stored, disk] = [keysOf(), yield* Latch.make()]
    const keep: typeof stored.keep = (voucher) => disk.whenOpen(stored.keep(voucher))
    const one = yield* openMember(1, { keyOf: 1, keys: keysOf() })
    const four = yield* newer(one, { ...stored, keep })
    one.post.transport.setPeers([pinned(4, four.address.port)], { ...allKnown, isPinned: true })
    yield* speaks(four, one)
    yield* disk.open
    yield* until(() => stored.vouchers().length > 0)
    expect(stored.vouchers()).toEqual([voucherOf(4, 1)])
  })
)

live("a node stores only vouchers for its own key, and at most two from one handshake", () =>
  Effect.gen(function* () {
    const keys = keysOf()
    const { parts } = socketPeer(4, { keyOf: 4, keys })
    const trust = yield* Effect.provide(
      PeerTrust.make(() => undefined as never),
      parts
    )
    const keep = (...vouchers: ReadonlyArray<Signature.Signature>) =>
      trust.keep({ vouchers } as never, identityOf(2).pin)
    yield* keep(voucherOf(4, 7), voucherOf(4, 8))
    expect(keys.vouchers(), "the sender signed neither voucher").toEqual([])
    yield* keep(voucherOf(4, 2), voucherOf(5, 22))
    expect(keys.vouchers()).toEqual([voucherOf(4, 2)])
    yield* keep(voucherOf(4, 22), voucherOf(4, 2), voucherOf(4, 7))
    expect(keys.vouchers()).toEqual([voucherOf(4, 2), voucherOf(4, 22)])
  })
)

live(
  "if the configuration has no pin for a member yet, a node refuses a key that differs from the pin it received when joining",
  () =>
    Effect.gen(function* () {
      const admissionPins = new Map([[member(2), identityOf(2).pin]])
      const one = yield* openMember(1, { keyOf: 1, keys: keysOf(admissionPins) })
      const impostor = yield* openMember(2, { keyOf: 9 })
      one.post.transport.setPeers([peerOf(2, impostor.address.port)], allKnown)
      impostor.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
      yield* until(() => reasons(one).length > 0)
      expect(reasons(one)).toEqual(["otherKey"])
      expect(impostor.post.messages).toEqual([])
    })
)
