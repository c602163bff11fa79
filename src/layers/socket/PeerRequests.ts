/**
 * Requests between members on their peer ports, behind the keys of both (SPEC §9). Whoever listens and
 * dials there has the connections; whoever serves requests, or has some, has nothing else to do with peers.
 *
 * What must never happen: a connection that outlives who serves it. Proof:
 * `test/layers/front/PeerRequests.test.ts`.
 */
import type { Socket } from "node:net"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { MemberId, Pin } from "../../domain/Ids.ts"
import type * as Dial from "./Dial.ts"

/** A way to the services of another member; the connection closes with the scope. */
export interface Way {
  readonly at: Endpoint.Endpoint
  readonly connect: Dial.Connect
  /** What this node shows there, the same object as long as it is the same, and whom it expects. */
  readonly keys?: { readonly own: object | undefined; readonly expected: Pin }
}

/** May a connection of the one way go on where the other one leads? */
export const isSame = (one: Way, other: Way): boolean =>
  Endpoint.format(one.at) === Endpoint.format(other.at) &&
  one.keys?.own === other.keys?.own &&
  one.keys?.expected === other.keys?.expected

type Handle = (socket: Socket) => Effect.Effect<void>
type WayTo = (member: MemberId) => Way | undefined

export class PeerRequests extends Context.Service<
  PeerRequests,
  {
    /** Returns when it is served; at once while nobody serves. */
    readonly accept: Handle
    /** Takes each connection from here on, until the scope closes. */
    readonly serve: (handle: Handle) => Effect.Effect<void, never, Scope.Scope>
    /** `undefined` of a member without a pin. */
    readonly wayTo: WayTo
    /** Called once, by who dials. */
    readonly dialledBy: (wayTo: WayTo) => void
  }
>()("sealog/PeerRequests") {}

const nobody: Handle = () => Effect.void

export const layer: Layer.Layer<PeerRequests> = Layer.sync(PeerRequests, () => {
  let handle = nobody
  let wayTo: WayTo = () => undefined
  return {
    accept: (socket) => Effect.suspend(() => handle(socket)),
    serve: (serving) =>
      Effect.gen(function* () {
        const over = yield* Deferred.make<void>()
        handle = (socket) => Effect.raceFirst(serving(socket), Deferred.await(over))
        yield* Effect.addFinalizer(() => {
          handle = nobody
          return Deferred.succeed(over, undefined)
        })
      }),
    wayTo: (member) => wayTo(member),
    dialledBy: (dials) => {
      wayTo = dials
    }
  }
})
