/**
 * Who this node is to its peers, and how it judges who they say they are (SPEC §3, §9).
 *
 * What must never happen here: a peer let in before its opening is kept durably, or beside another
 * opening of the same directory. Proof: `test/layers/peer/Identity.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { MemberId, Pin } from "../../domain/Ids.ts"
import { PeerRefused } from "../../domain/peer/Errors.ts"
import * as Handshake from "../../domain/peer/Handshake.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { PeerOpenings } from "../../services/admission/PeerOpenings.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import type { Manners } from "./Dial.ts"
import type { PeerSocket } from "./Socket.ts"
import type { PeerTable } from "./Table.ts"
import * as Tls from "./Tls.ts"
import * as PeerTrust from "./Trust.ts"

export interface PeerIdentity extends Manners {
  readonly memberId: MemberId
  /** Why who has dialled is not to be talked to; what is welcome is kept durably first. */
  readonly judge: (greeting: Handshake.Greeting, shown?: Pin) => Effect.Effect<void, PeerRefused>
  /** The same without keeping anything: for who is not to be heard yet. */
  readonly look: (greeting: Handshake.Greeting, shown?: Pin) => Effect.Effect<void, PeerRefused>
  /** What is answered to a member whose greeting was judged. */
  readonly welcomeOf: (
    greeting: Handshake.Greeting,
    node: Handshake.Node,
    socket: PeerSocket
  ) => Buffer
  readonly trust: PeerTrust.PeerTrust
  /** What others are told; not the port 0 that this node was given. */
  readonly reachedAt: (bound: Endpoint.Endpoint) => void
  /** Reports a refusal, by either side, if it is news. */
  readonly refused: (refusal: PeerRefused) => void
}

export interface Options {
  readonly clientEndpoint: Effect.Effect<string | undefined>
  readonly table: () => PeerTable
}

export const make = Effect.fnUntraced(function* ({ clientEndpoint, table }: Options) {
  const { bootCount, clusterId, groupId, incarnation, memberId, nodeName, openingId } =
    yield* Opening
  const openings = yield* PeerOpenings
  const { report } = yield* Telemetry
  const keys = yield* Tls.ownKeys
  const trust = yield* PeerTrust.make(table)
  let address = ""
  const local: Handshake.Local = {
    clusterId,
    groupId,
    memberId,
    memberOf: (id) => table().peerOf(id),
    isNewer: (id) => table().isNewer(id),
    newcomerRefusal: trust.newcomerRefusal,
    seenOf: openings.seenOf
  }
  const judged = (greeting: Handshake.Greeting, shown?: Pin) =>
    Effect.suspend(() => {
      const refusal = Handshake.refusalOf(greeting, local, shown)
      return refusal === undefined ? Effect.void : Effect.fail(refusal)
    })
  const judge = Effect.fnUntraced(function* (greeting: Handshake.Greeting, shown?: Pin) {
    yield* judged(greeting, shown)
    const { bootCount, incarnation, memberId, nodeName: peer, openingId } = greeting.node
    // A log that cannot be written stops the node; the peer is not let in.
    yield* Effect.mapError(
      openings.remember({ incarnation, memberId, seen: { bootCount, openingId } }),
      ({ _tag }) => {
        const reason = _tag === "PeerOpeningsFull" ? "tooManyStrangers" : "notReady"
        return new PeerRefused({ reason, peer, memberId })
      }
    )
    // Two openings of one boot count may come at once; only one of them has been kept.
    yield* judged(greeting, shown)
  })
  const isPassing = yield* makeIsPassing
  const identity: PeerIdentity = {
    memberId,
    look: judged,
    trust,
    vouchers: trust.held,
    welcomeOf: (greeting, node, socket) =>
      Handshake.encode(
        socket.isCurrent ? { ...greeting, vouchers: trust.given(node, socket.pin) } : greeting
      ),
    welcomed: (greeting, shown) =>
      Effect.andThen(judge(greeting, shown), trust.keep(greeting, shown)),
    keysFor: ({ id, pin }) => {
      // One that dials by TLS has applied what gave it a pin, which this node may have yet to do.
      if (keys === undefined || (pin === undefined && !table().isSecret(id))) return undefined
      return Tls.diallingFor(keys.current(), pin)
    },
    otherKeysFor: ({ pin }, { secureContext }) => {
      const other = [keys?.other(), keys?.current()].find(
        (each) => each !== undefined && each.secureContext !== secureContext
      )
      return other && Tls.diallingFor(other, pin)
    },
    judge,
    reachedAt: (bound) => {
      address = Endpoint.format(bound)
    },
    greetingTo: (to) =>
      Effect.map(clientEndpoint, (endpoint = "") => {
        const node = { memberId, nodeName, incarnation, bootCount, openingId, endpoint, address }
        return { clusterId, groupId, node, to }
      }),
    refused: (refusal) => {
      if (isPassing(refusal) || !table().isNews(refusal)) return
      const { memberId: peer, message: detail, peer: name, reason } = refusal
      report({ _tag: "PeerRefused", peer, name, reason, detail })
      if (reason === "notAMember" && peer === memberId) report({ _tag: "Removed" })
    }
  }
  return identity
})

/**
 * Members that replace their keys refuse each other for a moment, since one of them learns of it first. An
 * operator who heard of that would take out a good node. So it is told only if it goes on.
 */
const makeIsPassing = Effect.gen(function* () {
  const { peerBackoffMillis } = yield* NodeConfig
  const nowMillis = yield* MonotonicClock.now
  const passingMillis = 2 * peerBackoffMillis.max
  const refusals = new Map<number, Refusals>()
  return ({ memberId, reason }: PeerRefused): boolean => {
    if (reason !== "otherKey") return false
    const lastMillis = nowMillis()
    const before = refusals.get(memberId)
    const goesOn = before !== undefined && lastMillis - before.lastMillis < 2 * passingMillis
    const fromMillis = goesOn ? before.fromMillis : lastMillis
    refusals.delete(memberId)
    refusals.set(memberId, { fromMillis, lastMillis })
    if (refusals.size > refusalsMax) refusals.delete(refusals.keys().next().value!)
    return lastMillis - fromMillis < passingMillis
  }
})
/** Strangers may greet under any number. */
const refusalsMax = 64

/** Of one member, without a pause. */
interface Refusals {
  readonly fromMillis: number
  readonly lastMillis: number
}
