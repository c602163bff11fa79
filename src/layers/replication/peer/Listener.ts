/**
 * Listens on the peer port, and serves each connection in its own fibre.
 *
 * The number of connections is limited. At the limit, the oldest unidentified connection is closed, so that
 * unknown callers cannot lock members out.
 *
 * A connection that begins with a TLS handshake is served over TLS. Plaintext is served only on a loopback
 * address. There, a peer whose key proves nothing must run under this node's account or as root (SPEC §21).
 * The `accept` callback decides whether to trust the peer.
 *
 * A connection never outlives its fibre, and the port never outlives its scope. Proof:
 * `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import { createServer, type Server, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import * as Endpoint from "../../../domain/Endpoint.ts"
import { invariant } from "../../../domain/Invariant.ts"
import { ListenFailure } from "../../../domain/server/api/Errors.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as UrgentWarning from "../../base/runtime/UrgentWarning.ts"
import * as ListenWait from "../../base/socket/ListenWait.ts"
import * as LoopbackOwner from "../../base/socket/LoopbackOwner.ts"
import * as NameLookup from "../../base/socket/NameLookup.ts"
import { PeerSocket } from "./Socket.ts"
import * as Tls from "./Tls.ts"

/**
 * Listens until the scope closes; returns the address that was bound. `checksKeys` says whether `accept` can
 * tell a member from a stranger over TLS, by a pin or a secret.
 */
export const listen = Effect.fnUntraced(function* (
  endpoint: Endpoint.Endpoint,
  accept: (socket: PeerSocket) => Effect.Effect<unknown>,
  checksKeys: () => boolean = () => false
): Effect.fn.Return<Endpoint.Endpoint, ListenFailure, NodeConfig | Scope.Scope> {
  const { peerConnectionsMax, peerConnectTimeoutMillis } = yield* NodeConfig
  const keys = yield* Tls.ownKeys
  const context = yield* Effect.context<never>()
  const slots = new ConnectionSlots(peerConnectionsMax)
  const isLocal = Endpoint.isLoopback(endpoint)
  const admits = yield* makeAdmits
  const server = createServer((socket: Socket) => {
    if (!slots.makeRoom()) return socket.destroy()
    const handshake = Tls.accepted(socket, keys, isLocal)
    const serve = RunningClock.timeoutOption(handshake, peerConnectTimeoutMillis).pipe(
      Effect.flatMap(
        Option.match({
          onNone: () => Effect.void,
          onSome: Effect.fnUntraced(function* (accepted) {
            const isByKey = !isLocal || (accepted.pin !== undefined && checksKeys())
            if (!isByKey && !(yield* admits(socket))) return
            const peer = new PeerSocket(accepted.socket, accepted.pin, socket)
            peer.onTrusted = () => slots.markIdentified(fibre)
            yield* accept(peer)
          })
        })
      ),
      Effect.ignore,
      Effect.ensuring(Effect.sync(() => socket.destroy()))
    )
    const fibre: Fiber.Fiber<unknown> = Effect.runForkWith(context)(
      Periodic.once("peer connection", serve)
    )
    slots.add(fibre)
  })
  const listening = Effect.acquireRelease(bind(server, endpoint), () =>
    Effect.andThen(
      Effect.suspend(() => Fiber.interruptAll(slots.fibres)),
      Effect.callback<void>((resume) => {
        server.close(() => resume(Effect.void))
      })
    )
  )
  // The wait is outside the acquisition, so that a stop signal can interrupt it.
  yield* ListenWait.awaited(listening)
  const address = server.address()
  invariant(typeof address === "object" && address !== null, "a TCP server has a port")
  yield* NameLookup.warnOfLoopback("peer", endpoint, { host: address.address, port: address.port })
  // Return the host as the caller wrote it, instead of the resolved IP address. Replace port 0 with the bound
  // port.
  return { host: endpoint.host, port: endpoint.port === 0 ? address.port : endpoint.port }
})

/** Returns the check of a connection's account. The peer gets no answer, so this node logs the cure. */
const makeAdmits = Effect.gen(function* () {
  const ownerOf = yield* LoopbackOwner.ofNode
  const nowMillis = yield* MonotonicClock.now
  const pace = new LogThrottle()
  return Effect.fnUntraced(function* (socket: Socket) {
    const owner = yield* ownerOf(socket)
    if (owner === "closed" || socket.destroyed) return false
    if (owner !== "own" && pace.toReport(nowMillis()) !== undefined) {
      yield* UrgentWarning.log(
        `the peer port refused a node of ${owner === "other" ? "another" : "an unknown"} account; start this node with --allow-local-users (in a program, the setting \`allowLocalUsers\`). --bootstrap-secret or an invitation helps only at a node's first start`
      )
    }
    return owner === "own"
  })
})

/**
 * Limits the connections of one port. At the limit, the oldest unidentified connection is evicted. An
 * instance holds mutable state.
 */
class ConnectionSlots {
  /** The fibres of all connections, including evicted ones that have not ended yet. */
  readonly fibres = new Set<Fiber.Fiber<unknown>>()
  private readonly countMax: number
  private readonly members = new Set<Fiber.Fiber<unknown>>()
  /** Connections whose peer is not identified yet, oldest first. */
  private readonly strangers = new Set<Fiber.Fiber<unknown>>()

  constructor(countMax: number) {
    this.countMax = countMax
  }

  /** Makes room for one more connection. Returns false if members hold every slot. */
  makeRoom(): boolean {
    if (this.members.size + this.strangers.size < this.countMax) return true
    const [oldest] = this.strangers
    if (oldest === undefined) return false
    this.strangers.delete(oldest)
    oldest.interruptUnsafe()
    return true
  }

  add(fibre: Fiber.Fiber<unknown>): void {
    this.fibres.add(fibre)
    this.strangers.add(fibre)
    fibre.addObserver(() => {
      for (const set of [this.fibres, this.members, this.strangers]) set.delete(fibre)
    })
  }

  markIdentified(fibre: Fiber.Fiber<unknown>): void {
    if (this.strangers.delete(fibre)) this.members.add(fibre)
  }
}

const bind = (server: Server, endpoint: Endpoint.Endpoint): Effect.Effect<void, ListenFailure> =>
  Effect.callback((resume) => {
    const succeed = (): void => resume(Effect.void)
    server.once("error", ({ message: cause }) => {
      server.off("listening", succeed)
      resume(Effect.fail(new ListenFailure({ listen: Endpoint.format(endpoint), cause })))
    })
    server.listen({ host: endpoint.host, port: endpoint.port }, succeed)
  })
