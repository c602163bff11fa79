/**
 * Carries requests between members over their peer ports. Both members authenticate with their keys
 * (SPEC §9). The peer transport owns the connections. This service hands them to the RPC server and to
 * request forwarding, so that neither depends on the transport.
 *
 * A connection never outlives the server that handles it.
 * Proof: `test/layers/server/forwarding/PeerRequests.test.ts`.
 */
import type { Socket } from "node:net"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import type * as Dial from "./Dial.ts"

/**
 * How to connect to another member's services. A connection closes with the scope in which `connect` runs.
 */
export interface Connector {
  readonly at: Endpoint.Endpoint
  readonly connect: Dial.Connect
  /**
   * The keys of the TLS connection. The field `own` represents this node's key, and is compared by reference
   * to detect that the key has changed. The field `expected` is the pin of the key that the peer must
   * present. The field `newest` is the pin of this node's newest key, which it proves on each new connection.
   */
  readonly keys?: {
    readonly own: object | undefined
    readonly newest?: Pin | undefined
    readonly expected: Pin
  }
}

/** Returns true if `one` and `other` have the same address and keys, so that they can share a connection. */
export const isSame = (one: Connector, other: Connector): boolean =>
  Endpoint.format(one.at) === Endpoint.format(other.at) &&
  one.keys?.own === other.keys?.own &&
  one.keys?.newest === other.keys?.newest &&
  one.keys?.expected === other.keys?.expected

type Handle = (socket: Socket) => Effect.Effect<void>
type WayTo = (member: MemberId) => Connector | undefined

export class PeerRequests extends Context.Service<
  PeerRequests,
  {
    /** Serves a connection and returns when it ends. Returns at once if no handler is registered. */
    readonly accept: Handle
    /** Registers the handler for new connections, until the scope closes. */
    readonly serve: (handle: Handle) => Effect.Effect<void, never, Scope.Scope>
    /** Returns how to connect to a member, or `undefined` if the member has no pinned key. */
    readonly wayTo: WayTo
    /** Sets the implementation of `wayTo`. The peer transport calls it once. */
    readonly dialledBy: (wayTo: WayTo) => void
  }
>()("sealog/PeerRequests") {}

const noHandler: Handle = () => Effect.void

export const layer: Layer.Layer<PeerRequests> = Layer.sync(PeerRequests, () => {
  let handle = noHandler
  let wayTo: WayTo = () => undefined
  return {
    accept: (socket) => Effect.suspend(() => handle(socket)),
    serve: (handler) =>
      Effect.gen(function* () {
        const closed = yield* Deferred.make<void>()
        handle = (socket) => Effect.raceFirst(handler(socket), Deferred.await(closed))
        yield* Effect.addFinalizer(() => {
          handle = noHandler
          return Deferred.succeed(closed, undefined)
        })
      }),
    wayTo: (member) => wayTo(member),
    dialledBy: (lookUp) => {
      wayTo = lookUp
    }
  }
})
