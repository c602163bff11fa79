/**
 * Connections that this node opens to others: dialled, and greeted if the other one is a member.
 *
 * What must never happen here: a connection taken for a member's that another node answered.
 * Proof: `test/layers/peer/TransportSocket.test.ts`.
 */
import { connect } from "node:net"
import * as tls from "node:tls"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { Pin } from "../../domain/Ids.ts"
import { PeerConnectionFailure, PeerRefused } from "../../domain/peer/Errors.ts"
import type { Frame } from "../../domain/peer/Frame.ts"
import * as Handshake from "../../domain/peer/Handshake.ts"
import type { Signature } from "../../domain/peer/Signature.ts"
import type { Peer } from "../../services/peer/Transport.ts"
import { PeerSocket } from "./Socket.ts"
import * as Tls from "./Tls.ts"

/** How this node greets, and whom it believes. */
export interface Manners {
  /** What this node says of itself to the peer, once it knows where it serves clients. */
  readonly greetingTo: (peer: Peer["id"]) => Effect.Effect<Handshake.Greeting>
  /** What this node shows to the peer; `undefined` if the two talk in clear. */
  readonly keysFor: (peer: Peer) => Tls.Keys | undefined
  /**
   * The peer refused these keys: it may have applied less than this node, or more, and know its other key.
   * `undefined` if there is none.
   */
  readonly otherKeysFor: (peer: Peer, refused: Tls.Keys) => Tls.Keys | undefined
  /** What speaks for this node where it is not known yet. */
  readonly vouchers: () => ReadonlyArray<Signature>
  /**
   * Why who has answered is not to be talked to; what is welcome is kept durably first. `shown`: the pin of
   * the key that it has proven.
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

/** A connection, closed with the scope; behind a handshake if there are keys for one. */
export const dialled = (
  address: Endpoint.Endpoint,
  keys?: Tls.Keys
): Effect.Effect<PeerSocket, PeerConnectionFailure, Scope.Scope> => {
  const dialling = Effect.sync(() => {
    const { host, port } = address
    const secret = keys === undefined ? undefined : tls.connect({ ...keys, host, port })
    const socket = secret ?? connect({ host, port })
    const opened = Deferred.makeUnsafe<PeerSocket, PeerConnectionFailure>()
    // Heard in the turn in which it is dialled: an error that nobody hears ends the process.
    socket.once("error", (cause) => {
      Deferred.doneUnsafe(opened, Effect.fail(failure(address, "connect", cause)))
    })
    socket.once(secret === undefined ? "connect" : "secureConnect", () => {
      const pin = secret && Tls.pinOf(secret)
      Deferred.doneUnsafe(opened, Effect.succeed(new PeerSocket(socket, pin)))
    })
    return { socket, opened }
  })
  const kept = Effect.acquireRelease(dialling, ({ socket }) => Effect.sync(() => socket.destroy()))
  return Effect.flatMap(kept, ({ opened }) => Deferred.await(opened))
}

/** The other node's answer to the first frame that it is sent. */
export const asked = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  socket: PeerSocket,
  first: {
    readonly type: "hello" | "introduction" | "proven" | "requests" | "transfer"
    readonly body: Buffer
  }
) {
  socket.send(first.type, first.body)
  const answer = yield* socket.first
  return answer ?? (yield* failure(address, "greet", "it has hung up"))
})

/** Fails unless everything until the answer is done in time. */
export const inTime =
  (address: Endpoint.Endpoint, millis: number) =>
  <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E | PeerConnectionFailure, R> =>
    Effect.timeoutOrElse(effect, {
      duration: millis,
      orElse: () => Effect.fail(failure(address, "connect", "it does not answer in time"))
    })

/**
 * A connection with this very peer, for messages (`hello`), a snapshot (`transfer`) or `requests`.
 *
 * A node with two keys shows the other one if the first is refused, and then the first again: the peer may
 * have learned of it in between.
 */
export const greeted = (
  type: "hello" | "requests" | "transfer",
  peer: Peer,
  manners: Manners
): ReturnType<ReturnType<typeof greetedBy>> => {
  const greet = greetedBy(type, peer, manners)
  const greetWith = (keys: Tls.Keys | undefined, changesLeft: number): ReturnType<typeof greet> =>
    Effect.catchTag(greet(keys), "PeerRefused", (refusal) => {
      const isOfKey = refusal.reason === "otherKey" || refusal.reason === "notVouched"
      const mayChange = isOfKey && changesLeft > 0 && keys !== undefined
      const other = mayChange ? manners.otherKeysFor(peer, keys) : undefined
      return other === undefined ? Effect.fail(refusal) : greetWith(other, changesLeft - 1)
    })
  return Effect.suspend(() => greetWith(manners.keysFor(peer), 2))
}

const greetedBy = (
  type: "hello" | "requests" | "transfer",
  peer: Peer,
  { greetingTo, vouchers, welcomed }: Manners
) =>
  Effect.fnUntraced(function* (keys: Tls.Keys | undefined) {
    const own = yield* greetingTo(peer.id)
    const socket = yield* dialled(peer.address, keys)
    // Another node learns nothing, not even who asks.
    if (!Handshake.isKeyOf(peer, socket.pin)) {
      return yield* new PeerRefused({ reason: "otherKey", peer: peer.nodeName, memberId: peer.id })
    }
    const body = Handshake.encode(socket.isCurrent ? { ...own, vouchers: vouchers() } : own)
    const answer = yield* asked(peer.address, socket, { type, body })
    const greeting = yield* welcomeOf(peer, answer)
    yield* welcomed(greeting, socket.pin)
    return { socket, node: greeting.node }
  })

/** The other node's answer: who it is, or why it will not talk to this one. */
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
