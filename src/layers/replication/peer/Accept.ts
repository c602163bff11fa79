/**
 * Serves an inbound peer connection. The first frame says what the connection is for.
 *
 * Once a member's greeting is accepted, the member may send messages, a snapshot or requests. Instead of a
 * greeting, a peer may send an introduction (to join) or a challenge (to ask for this node's capabilities).
 * Such a peer gets one answer, and the connection is closed. Any other connection is closed at once.
 * Proof: `test/layers/replication/peer/TransportSocket.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as CapabilityAnswer from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import * as Challenge from "../../../domain/encryption/capability/Challenge.ts"
import * as SourceProbe from "../../../domain/encryption/capability/SourceProbe.ts"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as AdmissionAnswer from "../../../domain/replication/peer/AdmissionAnswer.ts"
import { PeerRefused } from "../../../domain/replication/peer/Errors.ts"
import type { Frame } from "../../../domain/replication/peer/Frame.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import type { LifeSigns } from "../../../domain/replication/peer/LifeSigns.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import * as PeerMessages from "../../../domain/replication/peer/PeerMessages.ts"
import { Capability } from "../../../services/encryption/Capability.ts"
import { Introductions } from "../../../services/node/Introductions.ts"
import { Invitations } from "../../../services/node/Invitations.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as OpenRequests from "../../base/socket/OpenRequests.ts"
import { PeerRequests } from "../../base/socket/PeerRequests.ts"
import * as CloneGuard from "./CloneGuard.ts"
import type { PeerIdentity } from "./Identity.ts"
import * as IntroductionHandler from "./IntroductionHandler.ts"
import type { PeerSocket } from "./Socket.ts"
import type { PeerTable } from "./Table.ts"
import * as Transfer from "./Transfer.ts"

export const make = Effect.fnUntraced(function* (table: PeerTable, identity: PeerIdentity) {
  const { peerConnectTimeoutMillis, peerStallMillis, snapshotTransfersMax, tickMillis } =
    yield* NodeConfig
  const answerIntroduction = yield* makeAnswerIntroduction
  const answerChallenge = yield* makeAnswerChallenge(table)
  const serveRequests = yield* makeServeRequests(table, identity)
  const isIgnored = yield* CloneGuard.make(table)
  const servePull = yield* makeServePull(table, identity)
  const slots = new Transfer.TransferSlots(snapshotTransfersMax)

  const servePeer = Effect.fnUntraced(function* (socket: PeerSocket, hello: Handshake.Greeting) {
    const { node } = hello
    const greeting = yield* identity.greetingTo(node.memberId)
    if (!isStillKeyOf(table, node, socket)) return
    const welcome = (pin?: Pin) =>
      void socket.send("welcome", identity.welcomeOf(greeting, node, socket, pin))
    table.admit(hello, socket, welcome)
    socket.trust()
    const signs = table.newSigns(node.memberId, tickMillis)
    socket.onFrame = (frame) =>
      receiveFrame(table, socket, signs, { from: node.memberId, to: identity.memberId }, frame)
    const passSign = Effect.sync(() => {
      const sign = signs.tick({ bytesRead: socket.wireBytesRead, peerCount: table.peerCount })
      if (sign !== undefined) table.receiver?.message(sign)
    })
    identity.proveKey(socket)
    welcome()
    yield* Effect.ensuring(
      Effect.raceFirst(socket.closed, Effect.forever(Effect.delay(passSign, tickMillis))),
      Effect.sync(() => table.leave(node.memberId, socket))
    )
  })
  const receiveSnapshot = Effect.fnUntraced(function* (socket: PeerSocket, node: Handshake.Node) {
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
  const answerGreeting = Effect.fnUntraced(function* (socket: PeerSocket, { body, type }: Frame) {
    const greeting = Handshake.decode(body)
    if (Result.isFailure(greeting)) {
      if (greeting.failure.reason !== "unknownVersion") return
      return yield* new PeerRefused({ reason: "protocolUnknown", peer: "?", memberId: 0 })
    }
    const { node } = greeting.success
    if (!table.isReadyFor(node.memberId, socket)) return
    // The members have not confirmed this newcomer yet. Close without an answer; the newcomer will redial.
    if (identity.trust.isAsking(greeting.success, socket.pin)) return
    yield* identity.look(greeting.success, socket.pin)
    if (table.isElsewhere(node, socket)) {
      const { memberId, nodeName: peer } = node
      return yield* new PeerRefused({ reason: "otherAddress", peer, memberId })
    }
    if (yield* isIgnored(node, socket)) return
    yield* identity.judge(greeting.success, socket.pin)
    if (type === "requests") return serveRequests(socket, node)
    if (type === "pull") return servePull(socket, node)
    return type === "hello" ? servePeer(socket, greeting.success) : receiveSnapshot(socket, node)
  })
  const answerFirstFrame = Effect.fnUntraced(function* (socket: PeerSocket) {
    const frame = yield* socket.first
    switch (frame?.type) {
      case "hello":
      case "pull":
      case "requests":
      case "transfer":
        return yield* answerGreeting(socket, frame)
      case "introduction":
      case "proven":
        return answerIntroduction(socket, frame)
      case "challenge":
        return answerChallenge(socket, frame.body)
      default:
        return undefined
    }
  })
  return (socket: PeerSocket) =>
    RunningClock.timeoutOption(answerFirstFrame(socket), peerConnectTimeoutMillis).pipe(
      Effect.flatMap((serve) => Option.getOrUndefined(serve) ?? Effect.void),
      Effect.catchTag("PeerRefused", (refusal) => {
        identity.refused(refusal)
        socket.endWith("refusal", Handshake.encodeRefusal(refusal))
        return awaitClose(socket, peerConnectTimeoutMillis)
      }),
      // A failed transfer needs no handling here: the sender has been sent the outcome, or has disconnected.
      Effect.catchTag("SnapshotTransferFailure", () => Effect.void)
    )
})

const makeAnswerIntroduction = Effect.gen(function* () {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const door = yield* makeDoor
  const nodeIdentity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  return (socket: PeerSocket, frame: Frame) => {
    const answer = IntroductionHandler.answerTo(frame, socket, door, nodeIdentity)
    if (answer === undefined) return undefined
    socket.endWith(answer.type, answer.body)
    return awaitClose(socket, peerConnectTimeoutMillis)
  }
})

/**
 * Builds the handlers for introductions. Founders and invited nodes sign their introductions. An unsigned
 * introduction is accepted only from this machine, and its sender waits until an operator runs `member add`.
 */
const makeDoor: Effect.Effect<IntroductionHandler.IntroductionHandlers, never, Introductions> =
  Effect.gen(function* () {
    const { answer } = yield* Introductions
    const nodeIdentity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
    const invitations = Option.getOrUndefined(yield* Effect.serviceOption(Invitations))
    if (nodeIdentity === undefined || invitations === undefined) return { answer }
    const { claims, foundingKey, letIn } = invitations
    return {
      answer,
      answerProven: (introduction, by) => {
        if (foundingKey !== undefined && NodeKey.publicOf(foundingKey).equals(by)) {
          return { answer: answer(introduction), key: foundingKey }
        }
        const isInvited = claims(by, introduction)
        const reply = answer(introduction, isInvited)
        const key = nodeIdentity.privateKey
        if (!isInvited || reply._tag !== "Waiting") return { answer: reply, key }
        const why = letIn(by, introduction)?.slice(0, AdmissionAnswer.whyBytesMax / 4)
        return { answer: { ...reply, why }, key }
      }
    }
  })

/**
 * Answers capability challenges. Once the members' TLS keys are pinned, only members get an answer, because
 * the answer reveals which encryption keys this node holds.
 */
const makeAnswerChallenge = Effect.fnUntraced(function* (table: PeerTable) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const capability = yield* Effect.serviceOption(Capability)
  return Effect.fnUntraced(function* (socket: PeerSocket, body: Buffer) {
    const challenge = Challenge.decode(body)
    const isKnown = !table.isPinned || table.pins().some((pin) => pin === socket.pin)
    if (!isKnown || Option.isNone(capability) || Result.isFailure(challenge)) return
    const answer = yield* RunningClock.timeoutOption(
      capability.value.answer(challenge.success),
      peerConnectTimeoutMillis + SourceProbe.extraMillisOf(challenge.success)
    )
    if (Option.isNone(answer)) return
    socket.endWith("capability", CapabilityAnswer.encode(answer.value))
    yield* awaitClose(socket, peerConnectTimeoutMillis)
  })
})

/** Serves requests, but only from members that have authenticated with their keys. */
const makeServeRequests = Effect.fnUntraced(function* (table: PeerTable, identity: PeerIdentity) {
  const requests = yield* Effect.serviceOption(PeerRequests)
  return Effect.fnUntraced(function* (socket: PeerSocket, node: Handshake.Node) {
    const { memberId: from } = node
    const greeting = yield* identity.greetingTo(from)
    // A member may send requests only if its pin is in this node's member list. A newcomer is not in that
    // list yet, so it can send Raft messages but no requests.
    const isPinned = table.rowOf(from)?.pin !== undefined
    if (Option.isNone(requests) || !isPinned || !isStillKeyOf(table, node, socket)) return
    const openRequests = OpenRequests.make()
    const unregister = table.requests(from, socket, openRequests.retire)
    socket.trust()
    socket.send("welcome", identity.welcomeOf(greeting, node, socket))
    yield* requests.value
      .accept(socket.release())
      .pipe(
        Effect.provideService(OpenRequests.Current, openRequests),
        Effect.raceFirst(Effect.map(openRequests.ended, () => socket.destroy())),
        Effect.ensuring(Effect.sync(unregister))
      )
  })
})

/** Sends the state, but only to a member that has authenticated with its key. */
const makeServePull = Effect.fnUntraced(function* (table: PeerTable, identity: PeerIdentity) {
  const { peerStallMillis: stallMillis, snapshotTransfersMax } = yield* NodeConfig
  const slots = new Transfer.TransferSlots(snapshotTransfersMax)
  return Effect.fnUntraced(function* (socket: PeerSocket, node: Handshake.Node) {
    const { memberId: to } = node
    const greeting = yield* identity.greetingTo(to)
    const donate = table.receiver?.donate
    const isPinned = table.rowOf(to)?.pin !== undefined
    if (donate === undefined || !isPinned || !isStillKeyOf(table, node, socket)) return
    yield* slots.take(to)
    // The transfer ends if the member is removed, or if its key is replaced.
    const unregister = table.requests(to, socket, () => socket.destroy())
    yield* Effect.addFinalizer(() => Effect.sync(unregister))
    socket.trust(Limits.snapshotFrameBytesMax + 1)
    socket.send("welcome", identity.welcomeOf(greeting, node, socket))
    const frame = yield* RunningClock.timeoutOption(socket.first, stallMillis)
    if (Option.getOrUndefined(frame)?.type !== "alive") return
    yield* donate(to, (message, bytes) =>
      Effect.scoped(Transfer.send(socket, message, bytes, { stallMillis }))
    )
  }, Effect.scoped)
})

/** Checks the key again, because the member's pin may have changed since the greeting was accepted. */
function isStillKeyOf(table: PeerTable, { memberId }: Handshake.Node, socket: PeerSocket): boolean {
  const row = table.rowOf(memberId)
  return Handshake.isKeyOf(row, socket.pin) || socket.hasProven(row?.pin)
}

/** Waits until the peer has read its answer and closed the connection, for at most `millisMax`. */
const awaitClose = ({ closed }: PeerSocket, millisMax: number): Effect.Effect<void> =>
  Effect.asVoid(Effect.timeoutOption(closed, millisMax))

/** Passes the Raft messages of one frame to the receiver. An invalid frame closes the connection. */
function receiveFrame(
  table: PeerTable,
  socket: PeerSocket,
  signs: LifeSigns,
  ends: { readonly from: MemberId; readonly to: MemberId },
  { body, type }: Frame
): void {
  const messages = type === "messages" ? PeerMessages.decode(ends, body) : undefined
  if (messages === undefined || Result.isFailure(messages)) return socket.destroy()
  // `InstallSnapshot` is valid only on a transfer connection, where the snapshot's bytes follow it.
  if (messages.success.some(({ _tag }) => _tag === "InstallSnapshot")) return socket.destroy()
  signs.received(messages.success)
  for (const message of messages.success) table.receiver?.message(message)
}
