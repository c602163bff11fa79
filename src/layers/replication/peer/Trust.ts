/**
 * Decides whether to trust newcomers: peers that are not in this node's member list yet (SPEC §9).
 *
 * A newcomer can earn trust in only two ways. Either this node has stored the newcomer's pin (the hash of its
 * public key), or the newcomer has a voucher from a known member. Both ways need pins, so a node that has no
 * pins at all trusts every newcomer.
 *
 * A voucher is a signed statement that the newcomer is a member. Even with a voucher, the newcomer is refused
 * if any member says that the newcomer was removed. This node signs vouchers only for the members in its own
 * member list.
 * Proof: `test/layers/replication/peer/Trust.test.ts`, `test/security/RemovedMember.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as FiberMap from "effect/FiberMap"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import type { PeerRefusedReason } from "../../../domain/replication/peer/Errors.ts"
import type * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import * as Signature from "../../../domain/replication/peer/Signature.ts"
import * as Voucher from "../../../domain/replication/peer/Voucher.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { type Decision, Newcomers } from "../../../services/replication/Newcomers.ts"
import type { Peer } from "../../../services/replication/Transport.ts"
import { type KeyPair, NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import { PeerKeys } from "../../../services/storage/PeerKeys.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import type { PeerTable } from "./Table.ts"

type Vouchers = ReadonlyArray<Signature.Signature>

export interface PeerTrust {
  /**
   * Fills in a missing pin from the pins that this node received on joining, and returns `[peer]`. A peer
   * that already has a pin is unchanged. If this node received no pins, every peer is unchanged.
   *
   * Returns `[]` if the peer has no pin and the received pins omit it. Such a peer was removed before this
   * node joined.
   */
  readonly pinned: (peer: Peer) => ReadonlyArray<Peer>
  /** Whether this node knows the members by their keys. */
  readonly hasPins: () => boolean
  readonly newcomerRefusal: Handshake.Local["newcomerRefusal"]
  /** Whether the sender is a newcomer, and this node is still waiting for other members to confirm it. */
  readonly isAsking: (greeting: Handshake.Greeting, shown: Pin | undefined) => boolean
  /**
   * Checks the connected newcomers again after a membership change. A newcomer is disconnected if this node
   * no longer trusts any of the members that vouched for that newcomer.
   */
  readonly judgeAgain: (nextMemberId: MemberId) => void
  /** Returns this node's vouchers. It presents them to members that might not know it yet. */
  readonly held: () => Vouchers
  /**
   * Signs vouchers for a member. `shown` is the pin of the key that the member presented, and must match the
   * member's recorded pin. Otherwise, nothing is signed.
   *
   * While this node is changing its own key, it has two keys and signs one voucher with each. The peer that
   * later verifies the vouchers may know only the old key.
   */
  readonly given: (node: Handshake.Node, shown: Pin | undefined) => Vouchers
  /**
   * Stores the vouchers that the peer signed for this node. If storing them fails, the connection stays
   * open, because this node needs the vouchers only later, to present them to other peers.
   * So the call does not wait for a slow disk, which would make the handshake time out.
   */
  readonly keep: (greeting: Handshake.Greeting, shown: Pin | undefined) => Effect.Effect<void>
}

const refusals = {
  member: undefined,
  removed: "notAMember",
  asking: "notConfirmed",
  unanswered: "notConfirmed",
  unvouched: "notVouched"
} as const satisfies Record<Decision | "unvouched", PeerRefusedReason | undefined>

/** A node has at most two keys, so a welcome has at most two vouchers. */
const vouchersPerWelcomeMax = 2
/** How long a handshake waits for its vouchers to become durable. The write then goes on without it. */
const keepMillisMax = 250

const keyPairsOf = (identity: NodeIdentity["Service"] | undefined): ReadonlyArray<KeyPair> =>
  [identity, identity?.other].filter((pair) => pair !== undefined)

export const make = Effect.fnUntraced(function* (
  table: () => PeerTable
): Effect.fn.Return<PeerTrust, never, Boot | Scope.Scope> {
  const { clusterId, incarnation, memberId } = yield* Boot
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(PeerKeys))
  const newcomers = Option.getOrUndefined(yield* Effect.serviceOption(Newcomers))
  /** At most one write waits for each peer. */
  const writes = yield* FiberMap.make<Pin | undefined>()
  const storedPins = () => keys?.told() ?? new Map<Peer["id"], Pin>()
  const hasPins = () => table().isPinned || storedPins().size > 0

  /** Whether one of `signers` has vouched for the peer, or this node has stored the peer's pin. */
  const isSignedFor = (
    signers: ReadonlySet<Pin>,
    { node: { incarnation, memberId }, vouchers = [] }: Handshake.Greeting,
    shown: Pin | undefined
  ): boolean => {
    if (shown === undefined) return false
    if (storedPins().get(memberId) === shown) return true
    const subject = { clusterId, memberId, incarnation, pin: shown }
    return vouchers.some(
      (voucher) => signers.has(Signature.pinOf(voucher)) && Voucher.isFor(voucher, subject)
    )
  }
  /**
   * Follows chains of vouchers to find all trusted nodes. The configured members are trusted, and so is any
   * newcomer that a trusted node has vouched for. `signers` holds the pins of the trusted nodes, and
   * `untrusted` holds the remaining newcomers.
   */
  const resolveTrust = () => {
    const isNewer = ([id]: readonly [Peer["id"], Pin]) => table().isAfterKnown(id)
    const newerPins = [...storedPins()].filter(isNewer).map(([, pin]) => pin)
    const signers = new Set([...table().pins(), ...newerPins])
    let untrusted = table().newcomers()
    for (;;) {
      const next = untrusted.filter(({ greeting, pin }) => isSignedFor(signers, greeting, pin))
      if (next.length === 0) return { signers, untrusted }
      for (const { pin } of next) if (pin !== undefined) signers.add(pin)
      untrusted = untrusted.filter((newcomer) => !next.includes(newcomer))
    }
  }
  /**
   * Decides whether a newcomer is a member. A voucher proves only past membership, so this node asks the
   * other members whether the newcomer is still a member.
   */
  const decide = (greeting: Handshake.Greeting, shown: Pin | undefined): Decision | "unvouched" => {
    if (!hasPins()) return "member"
    if (shown === undefined || !isSignedFor(resolveTrust().signers, greeting, shown))
      return "unvouched"
    const { incarnation, memberId: id, nodeName } = greeting.node
    if (storedPins().get(id) === shown) return "member"
    const members = table().pinnedMembers()
    return newcomers?.decide({ id, nodeName, incarnation, pin: shown }, members) ?? "unanswered"
  }
  const isForThisNode = (voucher: Signature.Signature) =>
    keyPairsOf(identity).some(({ pin }) =>
      Voucher.isFor(voucher, { clusterId, memberId, incarnation, pin })
    )
  return {
    pinned: (peer) => {
      const pin = peer.pin ?? storedPins().get(peer.id)
      if (pin === undefined) return storedPins().size > 0 ? [] : [peer]
      return [{ ...peer, pin }]
    },
    hasPins,
    newcomerRefusal: (greeting, shown) => refusals[decide(greeting, shown)],
    isAsking: (greeting, shown) => {
      const { memberId: id } = greeting.node
      const isNewcomer = table().peerOf(id) === undefined && table().isAfterKnown(id)
      return isNewcomer && decide(greeting, shown) === "asking"
    },
    judgeAgain: (nextMemberId) => {
      newcomers?.forgetBelow(nextMemberId)
      if (!hasPins()) return
      for (const { greeting } of resolveTrust().untrusted) table().remove(greeting.node.memberId)
    },
    held: () => keys?.vouchers() ?? [],
    given: ({ incarnation, memberId }, shown) => {
      const isKnown = table().isPinned && table().rowOf(memberId)?.pin === shown
      if (shown === undefined || !isKnown) return []
      const subject = { clusterId, memberId, incarnation, pin: shown }
      return keyPairsOf(identity).map(({ privateKey }) => Voucher.of(subject, privateKey))
    },
    keep: ({ vouchers = [] }, shown) =>
      Effect.suspend(() => {
        const valid = vouchers.slice(0, vouchersPerWelcomeMax).filter(isForThisNode)
        const isFromPeer = valid.some((voucher) => Signature.pinOf(voucher) === shown)
        if (keys === undefined || !isFromPeer) return Effect.void
        const write = Effect.ignore(Effect.forEach(valid, keys.keep, { discard: true }))
        return Effect.flatMap(FiberMap.run(writes, shown, write), (fiber) =>
          Effect.asVoid(RunningClock.timeoutOption(Fiber.await(fiber), keepMillisMax))
        )
      })
  }
})
