/**
 * A node introduces itself to another one, once (SPEC §15).
 *
 * What must never happen here: a port that is not a peer's taken for one that will answer later.
 * Proof: `test/layers/admission/Admission.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { Pin } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as AdmissionAnswer from "../../domain/peer/AdmissionAnswer.ts"
import { AdmissionRefused, type PeerConnectionFailure } from "../../domain/peer/Errors.ts"
import type { Frame } from "../../domain/peer/Frame.ts"
import * as Introduction from "../../domain/peer/Introduction.ts"
import type { JoinKey } from "../../domain/peer/JoinSecret.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as Proven from "../../domain/peer/Proven.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as PeerDial from "../peer/Dial.ts"
import * as PeerTls from "../peer/Tls.ts"

/** Fails if there is no answer. In clear, on this machine, unless there is a secret to be proven. */
export const introduce = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  introduction: Introduction.Introduction,
  secret?: Secret
) {
  const { peerConnectTimeoutMillis } = yield* NodeConfig
  if (secret !== undefined) {
    return yield* proven(address, introduction, secret).pipe(
      Effect.scoped,
      PeerDial.inTime(address, peerConnectTimeoutMillis)
    )
  }
  const body = Introduction.encode(introduction)
  return yield* PeerDial.dialled(address).pipe(
    Effect.flatMap((socket) => PeerDial.asked(address, socket, { type: "introduction", body })),
    Effect.scoped,
    Effect.flatMap((answer) => answerOf(address, answer)),
    PeerDial.inTime(address, peerConnectTimeoutMillis),
    Effect.catch((failure) => notAClientPort(address, failure, peerConnectTimeoutMillis))
  )
})

/** What this node was given to prove, and how it knows the other one. */
export interface Secret {
  readonly key: JoinKey
  /** Of the member that has made the invitation; without it the other one proves the same secret. */
  readonly pin?: Pin | undefined
}

/** The other end learns nothing before it has shown the key that is expected, if one is. */
const proven = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  introduction: Introduction.Introduction,
  { key, pin: expected }: Secret
) {
  const own = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  invariant(own !== undefined, "a node that proves a secret has a key of its own")
  const socket = yield* PeerDial.dialled(
    address,
    PeerTls.diallingFor(PeerTls.keysOf(own), expected)
  )
  const { binding, pin } = socket
  if (expected !== undefined && expected !== pin) {
    return yield* new AdmissionRefused({ by: Endpoint.format(address), reason: otherKey })
  }
  if (pin === undefined || binding === undefined) {
    return yield* PeerDial.failure(address, "greet", "no node is there")
  }
  // The answer has the keys of all members.
  socket.trust(answerBytesMax)
  const place = { direction: "introduction", binding, pin: own.pin } as const
  const said = Proven.by(key, place, Introduction.encode(introduction))
  const first = { type: "proven", body: Proven.encode(said) } as const
  const { body, type } = yield* Effect.mapError(
    PeerDial.asked(address, socket, first),
    // So does a node that does not know the secret.
    (failure) => (expected === undefined ? PeerDial.failure(address, "greet", notProven) : failure)
  )
  const answer = type === "proven" ? Result.getOrUndefined(Proven.decode(body)) : undefined
  const isGood =
    answer !== undefined &&
    Proven.isGood(answer, { direction: "answer", binding, pin }) &&
    (expected !== undefined || answer.signature.by.equals(NodeKey.publicOf(key)))
  if (!isGood) return yield* PeerDial.failure(address, "greet", notProven)
  return yield* answerOf(address, { type: "admission", body: answer.said })
})

const answerBytesMax = 64 * Limits.kibibyte
const otherKey =
  "it has another key than the invitation says; look whether another node is at that address, or make a new invitation"
const notProven =
  "it does not prove to know the secret; give every node of the list the same --bootstrap-secret, or if they have founded the cluster already, let this one in by `sealog member invite`"

const answerOf = (
  address: Endpoint.Endpoint,
  { body, type }: Frame
): Effect.Effect<AdmissionAnswer.AdmissionAnswer, PeerConnectionFailure> => {
  const answer = type === "admission" ? AdmissionAnswer.decode(body) : undefined
  if (answer !== undefined && Result.isSuccess(answer)) return Effect.succeed(answer.success)
  const isOtherVersion = answer?.failure.reason === "unknownVersion"
  return isOtherVersion
    ? Effect.succeed({ _tag: "Refused", reason: "protocolUnknown" })
    : Effect.fail(PeerDial.failure(address, "greet", "its answer cannot be read"))
}

/** Who is not answered may have dialled the port for clients: there a client is. */
const notAClientPort = Effect.fnUntraced(function* (
  address: Endpoint.Endpoint,
  failure: PeerConnectionFailure,
  millis: number
): Effect.fn.Return<never, AdmissionRefused | PeerConnectionFailure> {
  // Nobody is there at all.
  if (failure.cause instanceof Error) return yield* failure
  const client = Effect.flatMap(RpcClientSocket.connect(address), ({ status }) => status)
  const status = yield* Effect.option(Effect.timeout(Effect.scoped(client), millis))
  if (Option.isNone(status)) return yield* failure
  return yield* new AdmissionRefused({ by: Endpoint.format(address), reason: clientPort })
})

const clientPort =
  'it serves clients there; name its peer address, which it printed as "peer" when it started'
