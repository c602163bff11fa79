/**
 * Pulls a peer's state over the peer port, with the handshake of any other connection (SPEC §9, §26).
 *
 * Proof: `test/layers/replication/peer/CloneGuard.test.ts`, `test/e2e/Rebuild.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import type { Endpoint } from "../../../domain/Endpoint.ts"
import type { MemberId } from "../../../domain/Ids.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import type { PeerBoots } from "../../../services/node/PeerBoots.ts"
import { StatePull } from "../../../services/replication/StatePull.ts"
import * as Dial from "./Dial.ts"
import * as Identity from "./Identity.ts"
import { PeerSender } from "./Sender.ts"
import { PeerTable } from "./Table.ts"
import * as Transfer from "./Transfer.ts"

type Needs = Boot | NodeConfig | PeerBoots | Telemetry

const ignore = (): undefined => undefined

const pullAs = (givenAddress: Endpoint | undefined) =>
  Effect.fnUntraced(function* (
    ...[{ donor, own }, receive]: Parameters<StatePull["Service"]["pull"]>
  ) {
    const settings = yield* NodeConfig
    const identity: Identity.PeerIdentity = yield* Identity.make({
      clientEndpoint: Effect.undefined,
      table: () => table
    })
    // The table only identifies the donor. Its sender never runs, so this node sends no Raft message.
    const idle = { unreachable: ignore, heard: () => 0, hangUp: ignore, isReached: ignore }
    const parts = { ...identity, ...idle, settings, keepVouchers: identity.trust.keep }
    const table = new PeerTable((peer) => ({ sender: new PeerSender(peer, parts), stop: ignore }))
    const [peer] = identity.trust.pinned(donor)
    if (peer?.pin === undefined) return yield* Effect.fail(new Error("its key is not known"))
    table.setPeers([peer], { isPinned: true, nextMemberId: Number.MAX_SAFE_INTEGER as MemberId })
    const address = givenAddress ?? own?.address
    if (address !== undefined) identity.reachedAt(address)
    // The donor takes a quick restart for a clone, until its own dial to this node has failed.
    const { min: pauseMillis } = settings.peerBackoffMillis
    const { socket } = yield* Effect.retry(
      Dial.greeted("pull", peer, identity, settings.peerStallMillis),
      {
        schedule: Schedule.spaced(pauseMillis),
        times: Math.ceil(settings.peerConnectTimeoutMillis / pauseMillis),
        while: (failure) =>
          failure._tag === "PeerConnectionFailure" && failure.operation === "greet"
      }
    )
    socket.trust()
    const ends = { from: peer.id, to: identity.memberId }
    yield* Effect.mapError(
      Transfer.receive(socket, ends, receive, {
        isPull: true,
        stallMillis: settings.peerStallMillis
      }),
      () => new Error("it has sent no state, and may be damaged too")
    )
  }, Effect.scoped)

/** `givenAddress` is this node's peer address according to the command line. */
export const layer = (givenAddress: Endpoint | undefined): Layer.Layer<StatePull, never, Needs> =>
  Layer.effect(
    StatePull,
    Effect.map(Effect.context<Needs>(), (context) =>
      StatePull.of({
        pull: (ends, receive) => Effect.provideContext(pullAs(givenAddress)(ends, receive), context)
      })
    )
  )
