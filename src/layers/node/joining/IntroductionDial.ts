/**
 * Makes one attempt to introduce this node to another node (SPEC §15).
 *
 * If the address turns out to be a client port, the attempt fails with a permanent error, so that the node
 * stops retrying.
 * Proof: `test/layers/node/joining/Admission.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { Pin } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as AdmissionAnswer from "../../../domain/replication/peer/AdmissionAnswer.ts"
import {
  AdmissionRefused,
  type PeerConnectionFailure
} from "../../../domain/replication/peer/Errors.ts"
import type { Frame } from "../../../domain/replication/peer/Frame.ts"
import * as Introduction from "../../../domain/replication/peer/Introduction.ts"
import type { JoinKey } from "../../../domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import * as SignedMessage from "../../../domain/replication/peer/SignedMessage.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as Dial from "../../replication/peer/Dial.ts"
import * as Tls from "../../replication/peer/Tls.ts"

/**
 * Sends the introduction and returns the answer. With a secret, the introduction is signed and sent over TLS.
 * Without a secret, the introduction is sent in plaintext, so the other node must be on the same machine.
 */
export const introduce = Effect.fnUntraced(function* (
  at: Endpoint.Endpoint,
  introduction: Introduction.Introduction,
  secret?: Secret
) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  const address = yield* Dial.resolved(at)
  if (secret !== undefined) {
    return yield* introduceWithProof(address, introduction, secret).pipe(
      Effect.scoped,
      Dial.inTime(address, peerConnectTimeoutMillis)
    )
  }
  const body = Introduction.encode(introduction)
  return yield* Dial.dialled(address).pipe(
    Effect.flatMap((socket) => Dial.asked(address, socket, { type: "introduction", body })),
    Effect.scoped,
    Effect.flatMap((answer) => answerOf(address, answer)),
    Dial.inTime(address, peerConnectTimeoutMillis),
    Effect.catch((failure) => diagnoseFailure(address, failure, peerConnectTimeoutMillis))
  )
})

/** The credentials for an introduction: `key` signs it, and `pin` authenticates the other node. */
export interface Secret {
  readonly key: JoinKey
  /**
   * The fingerprint of the inviting member's public key. If `pin` is absent, the other node must instead
   * prove that it knows the secret, by signing its answer with the shared `key`.
   */
  readonly pin?: Pin | undefined
}

/**
 * Sends a signed introduction over TLS. If the `Secret` has a `pin`, this function first checks that the
 * other node's public key has that fingerprint.
 */
const introduceWithProof = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  introduction: Introduction.Introduction,
  { key, pin: expected }: Secret
) {
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  invariant(identity !== undefined, "a node must have its own key to send a signed introduction")
  const socket = yield* Dial.dialled(address, Tls.diallingFor(Tls.keysOf(identity), expected))
  const { binding, pin } = socket
  if (expected !== undefined && expected !== pin) {
    return yield* new AdmissionRefused({ by: Endpoint.format(address), reason: otherKey })
  }
  if (pin === undefined || binding === undefined) {
    return yield* Dial.failure(address, "greet", "it is not a Sealog peer port")
  }
  // Raise the socket's limit on the frame size, because the answer lists the pins of all members.
  socket.trust(answerBytesMax)
  const place = { direction: "introduction", binding, pin: identity.pin } as const
  const proof = SignedMessage.by(key, place, Introduction.encode(introduction))
  const first = { type: "proven", body: SignedMessage.encode(proof) } as const
  const { body, type } = yield* Effect.mapError(
    Dial.asked(address, socket, first),
    // `expected` is undefined while this node is founding a cluster. In that case, report a missing answer as
    // a mismatch of secrets, because a node with a different secret closes the connection without answering.
    (failure) => (expected === undefined ? Dial.failure(address, "greet", notProven) : failure)
  )
  const answer = type === "proven" ? Result.getOrUndefined(SignedMessage.decode(body)) : undefined
  const isValid =
    answer !== undefined &&
    SignedMessage.isGood(answer, { direction: "answer", binding, pin }) &&
    (expected !== undefined || answer.signature.by.equals(NodeKey.publicOf(key)))
  if (!isValid) return yield* Dial.failure(address, "greet", notProven)
  return yield* answerOf(address, { type: "admission", body: answer.said })
})

const answerBytesMax = 64 * Limits.kibibyte
const otherKey =
  "the key of the node at that address does not match the invitation. Check that the inviting member still runs there, or create a new invitation"
const notProven =
  "the other node did not prove that it knows the secret. Give every founding node the same --bootstrap-secret. If the cluster already exists, add this node with `sealog member invite`"

const answerOf = (
  address: Endpoint.Endpoint,
  { body, type }: Frame
): Effect.Effect<AdmissionAnswer.AdmissionAnswer, PeerConnectionFailure> => {
  const answer = type === "admission" ? AdmissionAnswer.decode(body) : undefined
  if (answer !== undefined && Result.isSuccess(answer)) return Effect.succeed(answer.success)
  const isOtherVersion = answer?.failure.reason === "unknownVersion"
  return isOtherVersion
    ? Effect.succeed({ _tag: "Refused", reason: "protocolUnknown" })
    : Effect.fail(Dial.failure(address, "greet", "its answer cannot be read"))
}

/**
 * Finds out why an introduction got no answer. Fails with `AdmissionRefused` if the address is a client port,
 * and with the original failure otherwise.
 */
const diagnoseFailure = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  failure: PeerConnectionFailure,
  millis: number
): Effect.fn.Return<never, AdmissionRefused | PeerConnectionFailure> {
  // A socket error means that nothing is listening there.
  if (typeof failure.cause !== "string") return yield* failure
  const client = Effect.flatMap(RpcClientSocket.connect(address), ({ call }) => call("AdminStatus"))
  const status = yield* Effect.scoped(client).pipe(RunningClock.timeout(millis), Effect.option)
  if (Option.isNone(status)) return yield* failure
  return yield* new AdmissionRefused({ by: Endpoint.format(address), reason: clientPort })
})

const clientPort =
  'that address is a client port; use the peer address instead, which the other node printed as "peer" at start-up'
