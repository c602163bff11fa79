/**
 * Answers a node that introduces itself in order to found or join a cluster. A node on the same machine may
 * use plaintext; any other node must prove that it holds a secret (SPEC §15).
 *
 * A remote node without a valid proof is disconnected and gets no answer. A man in the middle cannot forge an
 * answer. Proof: `test/layers/node/joining/AdmissionProven.test.ts`.
 */
import * as Result from "effect/Result"
import * as AdmissionAnswer from "../../../domain/replication/peer/AdmissionAnswer.ts"
import type { Frame, FrameType } from "../../../domain/replication/peer/Frame.ts"
import * as Introduction from "../../../domain/replication/peer/Introduction.ts"
import type { JoinKey } from "../../../domain/replication/peer/JoinSecret.ts"
import * as SignedMessage from "../../../domain/replication/peer/SignedMessage.ts"
import type { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import type { PeerSocket } from "./Socket.ts"

/** The handlers for the two kinds of introduction. If a handler is absent, that kind gets no answer. */
export interface IntroductionHandlers {
  /** Answers a plaintext introduction. */
  readonly answer?: (introduction: Introduction.Introduction) => AdmissionAnswer.AdmissionAnswer
  /**
   * Answers a signed introduction. The parameter `by` is the public key of the sender. The result holds the
   * answer, and the join key with which this node signs that answer.
   */
  readonly answerProven?: (
    introduction: Introduction.Introduction,
    by: Buffer
  ) => { readonly answer: AdmissionAnswer.AdmissionAnswer; readonly key: JoinKey } | undefined
}

interface AnswerFrame {
  readonly type: FrameType
  readonly body: Buffer
}

/** Returns the answer frame, or `undefined` if the sender gets no answer. */
export function answerTo(
  { body, type }: Frame,
  socket: PeerSocket,
  door: IntroductionHandlers,
  identity: NodeIdentity["Service"] | undefined
): AnswerFrame | undefined {
  if (type === "proven") return identity && provenAnswer(body, socket, door, identity)
  // An unsigned introduction is accepted only on a plaintext connection, which is always local.
  if (type !== "introduction" || socket.pin !== undefined || door.answer === undefined) {
    return undefined
  }
  const answer = plainAnswer(body, door.answer)
  return answer && { type: "admission", body: AdmissionAnswer.encode(answer) }
}

/**
 * Answers a plaintext introduction. If the body is malformed, the sender is not a Sealog node, and gets no
 * answer.
 */
function plainAnswer(
  body: Buffer,
  answer: NonNullable<IntroductionHandlers["answer"]>
): AdmissionAnswer.AdmissionAnswer | undefined {
  const introduction = Introduction.decode(body)
  if (Result.isSuccess(introduction)) return answer(introduction.success)
  const isOtherVersion = introduction.failure.reason === "unknownVersion"
  return isOtherVersion ? { _tag: "Refused", reason: "protocolUnknown" } : undefined
}

function provenAnswer(
  body: Buffer,
  { binding, ownPin, pin }: PeerSocket,
  { answerProven }: IntroductionHandlers,
  identity: NodeIdentity["Service"]
): AnswerFrame | undefined {
  const proven = Result.getOrUndefined(SignedMessage.decode(body))
  if (proven === undefined || binding === undefined || pin === undefined) return undefined
  if (!SignedMessage.isGood(proven, { direction: "introduction", binding, pin })) return undefined
  const introduction = Result.getOrUndefined(Introduction.decode(proven.said))
  if (introduction === undefined) return undefined
  const reply = answerProven?.({ ...introduction, pin }, proven.signature.by)
  if (reply === undefined) return undefined
  const place = { direction: "answer", binding, pin: ownPin ?? identity.pin } as const
  const answer = SignedMessage.by(reply.key, place, AdmissionAnswer.encode(reply.answer))
  return { type: "proven", body: SignedMessage.encode(answer) }
}
