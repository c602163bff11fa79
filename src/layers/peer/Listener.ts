/**
 * The peer port: bounded connections, each served by a fibre of its own; strangers keep no member out.
 *
 * Who begins with a handshake is heard behind it, anybody else in clear, on this machine only: what that is
 * worth is judged where it greets. What must never happen here: a connection that outlives its fibre, or
 * the port its scope. Proof: `test/layers/peer/TransportSocket.test.ts`.
 */
import { createServer, type Server, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import { ListenFailure } from "../../domain/api/Errors.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { invariant } from "../../domain/Invariant.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as NameLookup from "../socket/NameLookup.ts"
import { PeerSocket } from "./Socket.ts"
import * as Tls from "./Tls.ts"

/** Listens until the scope closes; returns the address that was bound. */
export const listen = Effect.fnUntraced(function* (
  endpoint: Endpoint.Endpoint,
  accept: (socket: PeerSocket) => Effect.Effect<unknown>
): Effect.fn.Return<Endpoint.Endpoint, ListenFailure, NodeConfig | Scope.Scope> {
  const { peerConnectionsMax, peerConnectTimeoutMillis } = yield* NodeConfig
  const keys = yield* Tls.ownKeys
  const context = yield* Effect.context<never>()
  const places = new Places(peerConnectionsMax)
  const isLocal = Endpoint.isLoopback(endpoint)
  const server = createServer((socket: Socket) => {
    if (!places.make()) return socket.destroy()
    const served = Tls.accepted(socket, keys, isLocal).pipe(
      Effect.timeoutOption(peerConnectTimeoutMillis),
      Effect.flatMap(
        Option.match({
          onNone: () => Effect.void,
          onSome: ({ pin, socket }) => {
            const peer = new PeerSocket(socket, pin)
            peer.onTrusted = () => places.keep(fibre)
            return accept(peer)
          }
        })
      ),
      Effect.ignore,
      Effect.ensuring(Effect.sync(() => socket.destroy()))
    )
    const fibre: Fiber.Fiber<unknown> = Effect.runForkWith(context)(served)
    places.take(fibre)
  })
  yield* Effect.acquireRelease(NameLookup.awaited(bound(server, endpoint)), () =>
    Effect.andThen(
      Effect.suspend(() => Fiber.interruptAll(places.taken)),
      Effect.callback<void>((resume) => {
        server.close(() => resume(Effect.void))
      })
    )
  )
  const address = server.address()
  invariant(typeof address === "object" && address !== null, "a TCP server has a port")
  // As it was asked for: what others dial may be mapped to another port.
  return { host: endpoint.host, port: endpoint.port === 0 ? address.port : endpoint.port }
})

/** So many connections at a time; a stranger's goes to the next who comes. Mutable: one per port. */
class Places {
  /** Until they have ended. */
  readonly taken = new Set<Fiber.Fiber<unknown>>()
  private readonly countMax: number
  private readonly known = new Set<Fiber.Fiber<unknown>>()
  /** Who has not shown yet who it is, in the order of coming. */
  private readonly strangers = new Set<Fiber.Fiber<unknown>>()

  constructor(countMax: number) {
    this.countMax = countMax
  }

  /** False if members have all of them. */
  make(): boolean {
    if (this.known.size + this.strangers.size < this.countMax) return true
    const [oldest] = this.strangers
    if (oldest === undefined) return false
    this.strangers.delete(oldest)
    oldest.interruptUnsafe()
    return true
  }

  take(fibre: Fiber.Fiber<unknown>): void {
    this.taken.add(fibre)
    this.strangers.add(fibre)
    fibre.addObserver(() => {
      for (const set of [this.taken, this.known, this.strangers]) set.delete(fibre)
    })
  }

  keep(fibre: Fiber.Fiber<unknown>): void {
    if (this.strangers.delete(fibre)) this.known.add(fibre)
  }
}

const bound = (server: Server, endpoint: Endpoint.Endpoint): Effect.Effect<void, ListenFailure> =>
  Effect.callback((resume) => {
    server.once("error", ({ message: cause }) =>
      resume(Effect.fail(new ListenFailure({ listen: Endpoint.format(endpoint), cause })))
    )
    server.listen({ host: endpoint.host, port: endpoint.port }, () => resume(Effect.void))
  })
