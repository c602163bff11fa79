/**
 * Opens outbound peer connections, and performs the handshake if the other node is a member.
 *
 * A connection to a member is returned only after the handshake has confirmed that the expected member
 * answered. Proof: `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import { connect } from "node:net"
import * as tls from "node:tls"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { Pin } from "../../../domain/Ids.ts"
import { PeerConnectionFailure, PeerRefused } from "../../../domain/replication/peer/Errors.ts"
import type { Frame } from "../../../domain/replication/peer/Frame.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import type { Signature } from "../../../domain/replication/peer/Signature.ts"
import type { Peer } from "../../../services/replication/Transport.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as HostLookup from "../../base/socket/HostLookup.ts"
import { PeerSocket } from "./Socket.ts"
import * as Tls from "./Tls.ts"

/** What the dialling side needs for a handshake: its own greeting and keys, and a check of the peer. */
export interface Manners {
  /** Returns this node's greeting. Waits until the node's client endpoint is known. */
  readonly greetingTo: (peer: Peer["id"]) => Effect.Effect<Handshake.Greeting>
  /** Returns the keys to present to the peer, or `undefined` for a plaintext connection. */
  readonly keysFor: (peer: Peer) => Tls.Keys | undefined
  /**
   * Returns the key to try next, if any. `refused` is the key that the peer has just rejected.
   *
   * During a key change, this node has an old and a new key. The peer expects the old key until the peer has
   * applied the change.
   */
  readonly otherKeysFor: (peer: Peer, refused: Tls.Keys) => Tls.Keys | undefined
  /** Proves this node's newest key on a connection that an older key has opened. */
  readonly proveKey: (socket: PeerSocket) => void
  /** Returns this node's vouchers, for peers that do not know it yet. */
  readonly vouchers: () => ReadonlyArray<Signature>
  /**
   * Checks the peer's reply to the greeting. Succeeds only after this node has stored the peer's boot count
   * and `OpeningId` on disk. `shown` is the pin of the key that the peer authenticated with.
   */
  readonly welcomed: (greeting: Handshake.Greeting, shown?: Pin) => Effect.Effect<void, PeerRefused>
}

export type DialFailure = PeerConnectionFailure | PeerRefused

export const failure = (
  address: Endpoint.Endpoint,
  operation: string,
  cause: unknown
): PeerConnectionFailure =>
  new PeerConnectionFailure({ address: Endpoint.format(address), operation, cause })

/**
 * Looks up the host of an address, so that the lookup does not count against the time limit of the dial.
 * Pass `pin` only if the connection checks it, and a failed attempt is repeated.
 */
export const resolved = (
  address: Endpoint.Endpoint,
  pin?: Pin
): Effect.Effect<HostLookup.Resolved, PeerConnectionFailure> =>
  Effect.mapError(
    HostLookup.resolve(address, { isLogged: true, isPinned: pin !== undefined }),
    (cause) => failure(address, "connect", cause)
  )

/** Opens a connection that closes with the scope. Uses TLS if `keys` are passed. */
export const dialled = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  keys?: Tls.Keys
): Effect.fn.Return<PeerSocket, PeerConnectionFailure, Scope.Scope> {
  const { host, lookup, port } = yield* resolved(address)
  const dial = Effect.sync(() => {
    const tlsSocket = keys === undefined ? undefined : tls.connect({ ...keys, host, port, lookup })
    const socket = tlsSocket ?? connect({ host, port, lookup })
    const connection = Deferred.makeUnsafe<PeerSocket, PeerConnectionFailure>()
    // Attach the listener in the same tick as the dial: an unhandled socket error ends the process.
    socket.once("error", (cause) => {
      Deferred.doneUnsafe(connection, Effect.fail(failure(address, "connect", cause)))
    })
    socket.once(tlsSocket === undefined ? "connect" : "secureConnect", () => {
      const pin = tlsSocket && Tls.pinOf(tlsSocket)
      Deferred.doneUnsafe(connection, Effect.succeed(new PeerSocket(socket, pin)))
    })
    return { socket, opened: connection }
  })
  const acquire = Effect.acquireRelease(dial, ({ socket }) => Effect.sync(() => socket.destroy()))
  return yield* Deferred.await((yield* acquire).opened)
})

/** Sends the first frame and returns the other node's answer. */
export const asked = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  socket: PeerSocket,
  first: {
    readonly type: "hello" | "introduction" | "proven" | "pull" | "requests" | "transfer"
    readonly body: Buffer
  }
) {
  socket.send(first.type, first.body)
  const answer = yield* socket.first
  return answer ?? (yield* failure(address, "greet", "it closed the connection"))
})

/** Fails with `PeerConnectionFailure` if the effect takes longer than `millis`. */
export const inTime =
  (address: HostLookup.Resolved, millis: number) =>
  <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E | PeerConnectionFailure, R> =>
    RunningClock.timeoutOrElse(effect, {
      duration: millis,
      orElse: () => Effect.fail(failure(address, "connect", "it did not answer in time"))
    })

/**
 * Connects to the peer and verifies its identity. The connection is for messages (`hello`), a snapshot
 * (`transfer`, `pull`) or `requests`. Once the peer's host has been looked up, this may take `millis`.
 *
 * During a key change, this node has two TLS keys. If the peer refuses the first key, this node tries the
 * second. If the peer refuses both, this node tries the first key once more, because the peer may have
 * applied the key change between the two attempts.
 */
export const greeted = Effect.fnUntraced(function* (
  type: "hello" | "pull" | "requests" | "transfer",
  peer: Peer,
  manners: Manners,
  millis: number
) {
  const address = yield* resolved(peer.address, peer.pin)
  const greet = makeGreet(type, { ...peer, address }, manners)
  const greetWith = (keys: Tls.Keys | undefined, changesLeft: number): ReturnType<typeof greet> =>
    Effect.catchTag(greet(keys), "PeerRefused", (refusal) => {
      const isKeyRefusal = refusal.reason === "otherKey" || refusal.reason === "notVouched"
      const mayChange = isKeyRefusal && changesLeft > 0 && keys !== undefined
      const other = mayChange ? manners.otherKeysFor(peer, keys) : undefined
      return other === undefined ? Effect.fail(refusal) : greetWith(other, changesLeft - 1)
    })
  return yield* inTime(address, millis)(greetWith(manners.keysFor(peer), 2))
})

const makeGreet = (
  type: "hello" | "pull" | "requests" | "transfer",
  peer: Peer,
  { greetingTo, proveKey, vouchers, welcomed }: Manners
) =>
  Effect.fnUntraced(function* (keys: Tls.Keys | undefined) {
    const hello = yield* greetingTo(peer.id)
    const socket = yield* dialled(peer.address, keys)
    // Check the peer's key before greeting it, so that an impostor learns nothing about this node.
    if (!Handshake.isKeyOf(peer, socket.pin)) {
      return yield* new PeerRefused({ reason: "otherKey", peer: peer.nodeName, memberId: peer.id })
    }
    proveKey(socket)
    const body = Handshake.encode(socket.isSecure ? { ...hello, vouchers: vouchers() } : hello)
    const answer = yield* asked(peer.address, socket, { type, body })
    const greeting = yield* welcomeOf(peer, answer)
    yield* welcomed(greeting, socket.pin)
    return { socket, node: greeting.node, address: peer.address }
  })

/** Decodes the peer's answer: returns its greeting, or fails with its refusal. */
const welcomeOf = Effect.fnUntraced(function* (
  { address, id: memberId, nodeName: peer }: Peer,
  { body, type }: Frame
): Effect.fn.Return<Handshake.Greeting, DialFailure> {
  const unreadable = () => failure(address, "greet", "its answer cannot be read")
  if (type === "refusal") {
    const refusal = Effect.fromResult(Handshake.decodeRefusal(body))
    return yield* Effect.flatMap(Effect.mapError(refusal, unreadable), Effect.fail)
  }
  if (type !== "welcome") return yield* unreadable()
  const greeting = yield* Effect.mapError(Effect.fromResult(Handshake.decode(body)), unreadable)
  if (greeting.node.memberId === memberId) return greeting
  return yield* new PeerRefused({ reason: "notThatMember", peer, memberId })
})
