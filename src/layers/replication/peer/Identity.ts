/**
 * Builds this node's greetings, and checks the identity that each peer claims in its own greeting (SPEC §3,
 * §9).
 *
 * A peer's greeting includes its `OpeningId`, which identifies one run of a node on its data directory. This
 * node stores the `OpeningId` on disk before accepting the peer.
 *
 * Two processes that run on copies of the same directory have different `OpeningId`s. Only one of the two ids
 * can match the stored id, so this node never accepts both processes.
 * Proof: `test/layers/replication/peer/Identity.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import { PeerRefused } from "../../../domain/replication/peer/Errors.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { PeerBoots } from "../../../services/node/PeerBoots.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import type { Manners } from "./Dial.ts"
import * as ReleaseCheck from "./ReleaseCheck.ts"
import type { PeerSocket } from "./Socket.ts"
import type { PeerTable } from "./Table.ts"
import * as Tls from "./Tls.ts"
import * as Trust from "./Trust.ts"

export interface PeerIdentity extends Manners {
  readonly memberId: MemberId
  /**
   * Checks the greeting on an inbound connection. Succeeds only after this node has stored the peer's boot
   * count and `OpeningId` on disk.
   */
  readonly judge: (greeting: Handshake.Greeting, shown?: Pin) => Effect.Effect<void, PeerRefused>
  /**
   * Checks a greeting like `judge`, but stores nothing. Use it when a later check can still refuse the peer.
   */
  readonly look: (greeting: Handshake.Greeting, shown?: Pin) => Effect.Effect<void, PeerRefused>
  /** Encodes the welcome for a member whose greeting was accepted. Its vouchers are for the key `pin`. */
  readonly welcomeOf: (
    greeting: Handshake.Greeting,
    node: Handshake.Node,
    socket: PeerSocket,
    pin?: Pin
  ) => Buffer
  /** Returns the pin of this node's newest key. */
  readonly newestPin: () => Pin | undefined
  readonly trust: Trust.PeerTrust
  readonly checkRelease: ReleaseCheck.ReleaseCheck["run"]
  /** Sets the address that this node sends in its greetings. Pass the bound port, never port 0. */
  readonly reachedAt: (bound: Endpoint.Endpoint) => void
  /** Logs a refusal, whether by this node or by a peer. Skips repeated and transient refusals. */
  readonly refused: (refusal: PeerRefused) => void
}

export interface Options {
  readonly clientEndpoint: Effect.Effect<string | undefined>
  readonly table: () => PeerTable
}

export const make = Effect.fnUntraced(function* ({ clientEndpoint, table }: Options) {
  const { bootCount, clusterId, groupId, incarnation, memberId, nodeName, openingId } = yield* Boot
  const openings = yield* PeerBoots
  const { report } = yield* Telemetry
  const keys = yield* Tls.ownKeys
  const trust = yield* Trust.make(table)
  const keyRefusals = yield* makeKeyRefusals
  const releases = yield* ReleaseCheck.make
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
  const check = (greeting: Handshake.Greeting, shown?: Pin) =>
    Effect.suspend(() => {
      const refusal =
        Handshake.refusalOf(greeting, local, shown) ?? releases.refusalOf(greeting.node)
      return refusal === undefined ? Effect.void : Effect.fail(refusal)
    })
  const judge = Effect.fnUntraced(function* (greeting: Handshake.Greeting, shown?: Pin) {
    yield* check(greeting, shown)
    const { bootCount, incarnation, memberId, nodeName: peer, openingId } = greeting.node
    // Refuse the peer if its `OpeningId` cannot be stored. If the cause is a failed write to the log
    // environment, this node also stops.
    yield* Effect.mapError(
      openings.remember({ incarnation, memberId, seen: { bootCount, openingId } }),
      ({ _tag }) => {
        const reason = _tag === "PeerOpeningsFull" ? "tooManyStrangers" : "notReady"
        return new PeerRefused({ reason, peer, memberId })
      }
    )
    // Check again after the write. Two processes with the same boot count can send greetings at the same
    // time, and both can pass the first check. The `OpeningId` of only one process is stored, so this second
    // check refuses the other process.
    yield* check(greeting, shown)
    keyRefusals.forget(memberId)
  })
  const identity: PeerIdentity = {
    memberId,
    look: check,
    trust,
    checkRelease: releases.run,
    vouchers: trust.held,
    newestPin: () => keys?.newest().pin,
    proveKey: (socket) => keys && socket.prove(keys.newest()),
    welcomeOf: (greeting, node, socket, pin = socket.pin) =>
      Handshake.encode(
        socket.isSecure ? { ...greeting, vouchers: trust.given(node, pin) } : greeting
      ),
    welcomed: (greeting, shown) =>
      Effect.flatMap(judge(greeting, shown), () => {
        keyRefusals.forget(memberId)
        return trust.keep(greeting, shown)
      }),
    ...diallingKeys(keys, table),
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
      if (keyRefusals.isTransient(refusal) || !table().isNews(refusal)) return
      const { memberId: peer, message: detail, peer: name, reason } = refusal
      report({ _tag: "PeerRefused", peer, name, reason, detail })
      if (reason === "notAMember" && peer === memberId) report({ _tag: "Removed" })
    }
  }
  return identity
})

/** Selects the keys with which this node dials a peer. */
const diallingKeys = (
  keys: Tls.OwnKeys | undefined,
  table: Options["table"]
): Pick<Manners, "keysFor" | "otherKeysFor"> => ({
  keysFor: ({ id, pin }) => {
    // Use TLS if this node knows the peer's pin, or if the peer has connected to this node with TLS. In the
    // second case the peer has a pin too, but this node has not yet applied the log entry with that pin.
    if (keys === undefined || (pin === undefined && !table().isSecret(id))) return undefined
    return Tls.diallingFor(keys.current(), pin)
  },
  otherKeysFor: ({ pin }, { secureContext }) => {
    const other = [keys?.other(), keys?.current()].find(
      (candidate) => candidate !== undefined && candidate.secureContext !== secureContext
    )
    return other && Tls.diallingFor(other, pin)
  }
})

/**
 * Detects refusals that might be transient. During a key change, members briefly refuse each other because
 * they apply the change at different times. Reporting those refusals could make an operator remove a healthy
 * node, so a refusal with the reason `otherKey` is reported only if it keeps recurring.
 */
const makeKeyRefusals = Effect.gen(function* () {
  const { peerBackoffMillis } = yield* NodeConfig
  const nowMillis = yield* MonotonicClock.now
  const transientMillis = 2 * peerBackoffMillis.max
  const refusals = new Map<number, Refusals>()
  const isTransient = ({ memberId, reason }: PeerRefused): boolean => {
    if (reason !== "otherKey") return false
    const lastMillis = nowMillis()
    const series = refusals.get(memberId)
    const isSameSeries =
      series !== undefined && lastMillis - series.lastMillis < 2 * transientMillis
    const fromMillis = isSameSeries ? series.fromMillis : lastMillis
    refusals.delete(memberId)
    refusals.set(memberId, { fromMillis, lastMillis })
    if (refusals.size > refusalsMax) refusals.delete(refusals.keys().next().value!)
    return lastMillis - fromMillis < transientMillis
  }
  /** Ends the member's series of refusals. Call it when a handshake has accepted the member's key. */
  const forget = (memberId: MemberId): void => void refusals.delete(memberId)
  return { isTransient, forget }
})
/**
 * Refusals are tracked for at most this many member ids. Without a limit, a peer could fill this node's
 * memory by claiming false ids.
 */
const refusalsMax = 64

/** The times of the first and the latest refusal in an uninterrupted series for one member. */
interface Refusals {
  readonly fromMillis: number
  readonly lastMillis: number
}
