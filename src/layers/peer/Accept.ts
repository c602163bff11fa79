/**
 * What is done with a connection that somebody opened to this node: the first frame says what for.
 *
 * A member is heard, or sends a snapshot, once it is judged; a node that introduces itself is answered
 * and hung up on; anybody else is hung up on. Proof: `test/layers/peer/TransportSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as CapabilityAnswer from "../../domain/capability/CapabilityAnswer.ts"
import * as Challenge from "../../domain/capability/Challenge.ts"
import type { MemberId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as AdmissionAnswer from "../../domain/peer/AdmissionAnswer.ts"
import { PeerRefused } from "../../domain/peer/Errors.ts"
import type { Frame } from "../../domain/peer/Frame.ts"
import * as Handshake from "../../domain/peer/Handshake.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as PeerMessages from "../../domain/peer/PeerMessages.ts"
import { Introductions } from "../../services/admission/Introductions.ts"
import { Invitations } from "../../services/admission/Invitations.ts"
import { Capability } from "../../services/encryption/Capability.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import { PeerRequests } from "../socket/PeerRequests.ts"
import type { PeerIdentity } from "./Identity.ts"
import * as Introduced from "./Introduced.ts"
import type { PeerSocket } from "./Socket.ts"
import type { PeerTable } from "./Table.ts"
import * as Transfer from "./Transfer.ts"

export const make = Effect.fnUntraced(function* (table: PeerTable, identity: PeerIdentity) {
  const { peerConnectTimeoutMillis, peerStallMillis, snapshotTransfersMax } = yield* NodeConfig
  const introduced = yield* makeIntroduced
  const challenged = yield* makeChallenged(table)
  const requested = yield* makeRequested(table, identity)
  const slots = new Transfer.TransferSlots(snapshotTransfersMax)

  const heard = Effect.fnUntraced(function* (socket: PeerSocket, hello: Handshake.Greeting) {
    const { node } = hello
    const greeting = yield* identity.greetingTo(node.memberId)
    table.admit(hello, socket)
    socket.trust()
    socket.onFrame = (frame) =>
      received(table, socket, { from: node, to: identity.memberId }, frame)
    socket.send("welcome", identity.welcomeOf(greeting, node, socket))
    yield* Effect.ensuring(
      socket.closed,
      Effect.sync(() => table.leave(node.memberId, socket))
    )
  })
  const transferred = Effect.fnUntraced(function* (socket: PeerSocket, node: Handshake.Node) {
    const { memberId: from } = node
    const snapshot = table.receiver?.snapshot
    if (snapshot === undefined) return
    yield* slots.take(from)
    const greeting = yield* identity.greetingTo(from)
    socket.trust(Limits.snapshotFrameBytesMax + 1)
    const ends = { from, to: identity.memberId }
    socket.send("welcome", identity.welcomeOf(greeting, node, socket))
    yield* Transfer.receive(socket, ends, snapshot, { stallMillis: peerStallMillis })
  }, Effect.scoped)
  const greeted = Effect.fnUntraced(function* (socket: PeerSocket, { body, type }: Frame) {
    const greeting = Handshake.decode(body)
    if (Result.isFailure(greeting)) {
      if (greeting.failure.reason !== "unknownVersion") return
      return yield* new PeerRefused({ reason: "protocolUnknown", peer: "?", memberId: 0 })
    }
    const { node } = greeting.success
    if (!table.isReadyFor(node.memberId, socket)) return
    // The node dials again, and finds a decision.
    if (identity.trust.isAsking(greeting.success, socket.pin)) return
    yield* identity.look(greeting.success, socket.pin)
    yield* inPlace(table, socket, node)
    yield* identity.judge(greeting.success, socket.pin)
    if (type === "requests") return requested(socket, node)
    return type === "hello" ? heard(socket, greeting.success) : transferred(socket, node)
  })
  const answered = (socket: PeerSocket, frame: Frame) => {
    switch (frame.type) {
      case "hello":
      case "requests":
      case "transfer":
        return greeted(socket, frame)
      case "introduction":
      case "proven":
        return Effect.sync(() => introduced(socket, frame))
      case "challenge":
        return challenged(socket, frame.body)
      default:
        return Effect.succeed(undefined)
    }
  }
  return (socket: PeerSocket) =>
    Effect.gen(function* () {
      const frame = yield* socket.first
      return frame === undefined ? undefined : yield* answered(socket, frame)
    }).pipe(
      Effect.timeoutOrElse({
        duration: peerConnectTimeoutMillis,
        orElse: () => Effect.succeed(undefined)
      }),
      Effect.flatMap((served) => served ?? Effect.void),
      Effect.catchTag("PeerRefused", (refusal) => {
        identity.refused(refusal)
        socket.endWith("refusal", Handshake.encodeRefusal(refusal))
        return taken(socket, peerConnectTimeoutMillis)
      }),
      // The sender is told, or has gone.
      Effect.catchTag("SnapshotTransferFailure", () => Effect.void)
    )
})

const makeIntroduced = Effect.gen(function* () {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const door = yield* makeDoor
  const own = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  return (socket: PeerSocket, frame: Frame) => {
    const answer = Introduced.answerTo(frame, socket, door, own)
    if (answer === undefined) return undefined
    socket.endWith(answer.type, answer.body)
    return taken(socket, peerConnectTimeoutMillis)
  }
})

/** Founders, and who was invited, prove that; the others are let in by an operator, on this machine. */
const makeDoor: Effect.Effect<Introduced.Door, never, Introductions> = Effect.gen(function* () {
  const { answer } = yield* Introductions
  const own = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  const invitations = Option.getOrUndefined(yield* Effect.serviceOption(Invitations))
  if (own === undefined || invitations === undefined) return { answer }
  const { claims, foundingKey, letIn } = invitations
  return {
    answer,
    answerProven: (introduction, by) => {
      if (foundingKey !== undefined && NodeKey.publicOf(foundingKey).equals(by)) {
        return { answer: answer(introduction), key: foundingKey }
      }
      const isInvited = claims(by, introduction)
      const answered = answer(introduction, isInvited)
      const key = own.privateKey
      if (!isInvited || answered._tag !== "Waiting") return { answer: answered, key }
      const why = letIn(by, introduction)?.slice(0, AdmissionAnswer.whyBytesMax / 4)
      return { answer: { ...answered, why }, key }
    }
  }
})

/** Where members have pins they alone learn whether this node has the keys that they have. */
const makeChallenged = Effect.fnUntraced(function* (table: PeerTable) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const capability = yield* Effect.serviceOption(Capability)
  return Effect.fnUntraced(function* (socket: PeerSocket, body: Buffer) {
    const challenge = Challenge.decode(body)
    const isKnown = !table.isPinned || table.pins().some((pin) => pin === socket.pin)
    if (!isKnown || Option.isNone(capability) || Result.isFailure(challenge)) return undefined
    const answer = yield* capability.value.answer(challenge.success)
    socket.endWith("capability", CapabilityAnswer.encode(answer))
    return taken(socket, peerConnectTimeoutMillis)
  })
})

/** Requests are for members that have shown their keys only. */
const makeRequested = Effect.fnUntraced(function* (table: PeerTable, identity: PeerIdentity) {
  const requests = yield* Effect.serviceOption(PeerRequests)
  return Effect.fnUntraced(function* (socket: PeerSocket, node: Handshake.Node) {
    const { memberId: from } = node
    const greeting = yield* identity.greetingTo(from)
    // Whom only others know may be heard, and gives no orders.
    const isPinned = table.rowOf(from)?.pin !== undefined
    if (Option.isNone(requests) || !isPinned) return
    const over = table.requests(from, socket)
    socket.trust()
    socket.send("welcome", identity.welcomeOf(greeting, node, socket))
    yield* Effect.ensuring(requests.value.accept(socket.release()), Effect.sync(over))
  })
})

/** Fails if it is not where its row says. */
const inPlace = (
  table: PeerTable,
  socket: PeerSocket,
  node: Handshake.Node
): Effect.Effect<void, PeerRefused> =>
  Effect.suspend(() => {
    const { memberId, nodeName: peer } = node
    return table.isElsewhere(node, socket)
      ? Effect.fail(new PeerRefused({ reason: "otherAddress", peer, memberId }))
      : Effect.void
  })

/** Who was answered closes the connection, or is hung up on. */
const taken = ({ closed }: PeerSocket, millisMax: number): Effect.Effect<void> =>
  Effect.asVoid(Effect.timeoutOption(closed, millisMax))

/** A peer that sends what cannot be read is hung up on; it dials again. */
function received(
  table: PeerTable,
  socket: PeerSocket,
  { from, to }: { readonly from: Handshake.Node; readonly to: MemberId },
  { body, type }: Frame
): void {
  const ends = { from: from.memberId, to }
  const messages = type === "messages" ? PeerMessages.decode(ends, body) : undefined
  if (messages === undefined || Result.isFailure(messages)) return socket.destroy()
  if (messages.success.length === 0) return table.beats(from)
  // A snapshot comes with its bytes, on a connection of its own, or not at all.
  if (messages.success.some(({ _tag }) => _tag === "InstallSnapshot")) return socket.destroy()
  for (const message of messages.success) table.receiver?.message(message)
}
