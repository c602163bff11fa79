/**
 * Judges peers that have no row in the log of this node yet (SPEC §9).
 *
 * What must never happen: a newcomer accepted without a signature of a member that this node knows now, or
 * although a member says that it was removed; a signature for a node that only others know. Proof:
 * `test/layers/peer/Trust.test.ts`, `test/security/RemovedMember.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { MemberId, Pin } from "../../domain/Ids.ts"
import type { PeerRefusedReason } from "../../domain/peer/Errors.ts"
import type * as Handshake from "../../domain/peer/Handshake.ts"
import * as Signature from "../../domain/peer/Signature.ts"
import * as Voucher from "../../domain/peer/Voucher.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { type Decision, Newcomers } from "../../services/peer/Newcomers.ts"
import type { Peer } from "../../services/peer/Transport.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import { PeerKeys } from "../../services/storage/PeerKeys.ts"
import type { PeerTable } from "./Table.ts"

type Vouchers = ReadonlyArray<Signature.Signature>

export interface PeerTrust {
  /**
   * The peer with the pin that this node received at its admission, if the row has none yet. A node that
   * received pins, but none for this peer, does not talk to it: the peer was removed before the admission.
   */
  readonly pinned: (peer: Peer) => ReadonlyArray<Peer>
  readonly newcomerRefusal: Handshake.Local["newcomerRefusal"]
  /** Are members still being asked, for the first time, whether this node is one of them? */
  readonly isAsking: (greeting: Handshake.Greeting, shown: Pin | undefined) => boolean
  /** The rows have changed: a newcomer is disconnected if the members that signed for it are gone. */
  readonly judgeAgain: (nextMemberId: MemberId) => void
  /** Signatures for this node, shown to members that may not know it. */
  readonly held: () => Vouchers
  /** The signature of this node for a member that it knows by its row. */
  readonly given: (node: Handshake.Node, shown: Pin | undefined) => Vouchers
  /** Keeps the signature of the other end for this node. A failure to keep it does no harm now. */
  readonly keep: (greeting: Handshake.Greeting, shown: Pin | undefined) => Effect.Effect<void>
}

const refusals = {
  member: undefined,
  removed: "notAMember",
  asking: "notConfirmed",
  unanswered: "notConfirmed",
  unvouched: "notVouched"
} as const satisfies Record<Decision | "unvouched", PeerRefusedReason | undefined>

export const make = Effect.fnUntraced(function* (
  table: () => PeerTable
): Effect.fn.Return<PeerTrust, never, Opening> {
  const { clusterId, incarnation, memberId } = yield* Opening
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(PeerKeys))
  const newcomers = Option.getOrUndefined(yield* Effect.serviceOption(Newcomers))
  const told = () => keys?.told() ?? new Map<Peer["id"], Pin>()
  const isStrict = () => table().isPinned || told().size > 0

  /** Has one of these members signed for the node, or did this node receive its pin? */
  const isSignedFor = (
    known: ReadonlySet<Pin>,
    { node: { incarnation, memberId }, vouchers = [] }: Handshake.Greeting,
    shown: Pin | undefined
  ): boolean => {
    if (shown === undefined) return false
    if (told().get(memberId) === shown) return true
    const subject = { clusterId, memberId, incarnation, pin: shown }
    return vouchers.some(
      (voucher) => known.has(Signature.pinOf(voucher)) && Voucher.isFor(voucher, subject)
    )
  }
  /**
   * Pins of members with rows, then of the newcomers that they signed for, and so on; and the newcomers for
   * which no signature counts any more.
   */
  const judged = () => {
    const isNewer = ([id]: readonly [Peer["id"], Pin]) => table().isAfterKnown(id)
    const ofNewer = [...told()].filter(isNewer).map(([, pin]) => pin)
    const known = new Set([...table().pins(), ...ofNewer])
    let rest = table().newcomers()
    for (;;) {
      const next = rest.filter(({ greeting, pin }) => isSignedFor(known, greeting, pin))
      if (next.length === 0) return { known, rest }
      for (const { pin } of next) if (pin !== undefined) known.add(pin)
      rest = rest.filter((newcomer) => !next.includes(newcomer))
    }
  }
  /** A signature says that the node was a member once; the members say whether it still is one. */
  const decide = (greeting: Handshake.Greeting, shown: Pin | undefined): Decision | "unvouched" => {
    if (!isStrict()) return "member"
    if (shown === undefined || !isSignedFor(judged().known, greeting, shown)) return "unvouched"
    const { incarnation, memberId: id, nodeName } = greeting.node
    if (told().get(id) === shown) return "member"
    const members = table().pinnedMembers()
    return newcomers?.decide({ id, nodeName, incarnation, pin: shown }, members) ?? "unanswered"
  }
  return {
    pinned: (peer) => {
      const pin = peer.pin ?? told().get(peer.id)
      if (pin === undefined) return told().size > 0 ? [] : [peer]
      return [{ ...peer, pin }]
    },
    newcomerRefusal: (greeting, shown) => refusals[decide(greeting, shown)],
    isAsking: (greeting, shown) => {
      const { memberId: id } = greeting.node
      const isNewcomer = table().peerOf(id) === undefined && table().isAfterKnown(id)
      return isNewcomer && decide(greeting, shown) === "asking"
    },
    judgeAgain: (nextMemberId) => {
      newcomers?.forgetBelow(nextMemberId)
      if (!isStrict()) return
      for (const { greeting } of judged().rest) table().remove(greeting.node.memberId)
    },
    held: () => keys?.vouchers() ?? [],
    given: ({ incarnation, memberId }, shown) => {
      const isKnown = table().isPinned && table().rowOf(memberId)?.pin === shown
      return identity === undefined || shown === undefined || !isKnown
        ? []
        : [Voucher.of({ clusterId, memberId, incarnation, pin: shown }, identity.privateKey)]
    },
    keep: ({ vouchers: [voucher] = [] }, shown) =>
      Effect.suspend(() => {
        if (identity === undefined || keys === undefined || voucher === undefined)
          return Effect.void
        const isOwn = [identity, identity.other].some(
          (own) =>
            own !== undefined &&
            Voucher.isFor(voucher, { clusterId, memberId, incarnation, pin: own.pin })
        )
        const isGood = Signature.pinOf(voucher) === shown && isOwn
        return isGood ? Effect.ignore(keys.keep(voucher)) : Effect.void
      })
  }
})
