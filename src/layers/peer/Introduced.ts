/**
 * What a node is answered that introduces itself: in clear on one machine, else with a proof that it was
 * given a secret (SPEC §15).
 *
 * Who proves nothing is hung up on. What must never happen: a word to a stranger on the network; an answer
 * that somebody in between could give. Proof: `test/layers/admission/AdmissionProven.test.ts`.
 */
import * as Result from "effect/Result"
import * as AdmissionAnswer from "../../domain/peer/AdmissionAnswer.ts"
import type { Frame, FrameType } from "../../domain/peer/Frame.ts"
import * as Introduction from "../../domain/peer/Introduction.ts"
import type { JoinKey } from "../../domain/peer/JoinSecret.ts"
import * as Proven from "../../domain/peer/Proven.ts"
import type { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import type { PeerSocket } from "./Socket.ts"

/** How a node answers; what it leaves out it does not answer at all. */
export interface Door {
  /** Of one that comes in clear. */
  readonly answer?: (introduction: Introduction.Introduction) => AdmissionAnswer.AdmissionAnswer
  /** Of one that has signed by this public key. `key`: what the answer is signed by. */
  readonly answerProven?: (
    introduction: Introduction.Introduction,
    by: Buffer
  ) => { readonly answer: AdmissionAnswer.AdmissionAnswer; readonly key: JoinKey } | undefined
}

interface Answered {
  readonly type: FrameType
  readonly body: Buffer
}

/** `undefined` if it is not to be answered. */
export function answerTo(
  { body, type }: Frame,
  socket: PeerSocket,
  door: Door,
  own: NodeIdentity["Service"] | undefined
): Answered | undefined {
  if (type === "proven") return own && provenAnswer(body, socket, door, own)
  // Behind a key nobody introduces himself without a proof.
  if (type !== "introduction" || socket.pin !== undefined || door.answer === undefined) {
    return undefined
  }
  const answer = plainAnswer(body, door.answer)
  return answer && { type: "admission", body: AdmissionAnswer.encode(answer) }
}

/** `undefined` if it cannot be read: then it is no node that asks. */
function plainAnswer(
  body: Buffer,
  answer: NonNullable<Door["answer"]>
): AdmissionAnswer.AdmissionAnswer | undefined {
  const introduction = Introduction.decode(body)
  if (Result.isSuccess(introduction)) return answer(introduction.success)
  const isOtherVersion = introduction.failure.reason === "unknownVersion"
  return isOtherVersion ? { _tag: "Refused", reason: "protocolUnknown" } : undefined
}

function provenAnswer(
  body: Buffer,
  { binding, ownPin, pin }: PeerSocket,
  { answerProven }: Door,
  own: NodeIdentity["Service"]
): Answered | undefined {
  const proven = Result.getOrUndefined(Proven.decode(body))
  if (proven === undefined || binding === undefined || pin === undefined) return undefined
  if (!Proven.isGood(proven, { direction: "introduction", binding, pin })) return undefined
  const introduction = Result.getOrUndefined(Introduction.decode(proven.said))
  if (introduction === undefined) return undefined
  const answered = answerProven?.({ ...introduction, pin }, proven.signature.by)
  if (answered === undefined) return undefined
  const place = { direction: "answer", binding, pin: ownPin ?? own.pin } as const
  const answer = Proven.by(answered.key, place, AdmissionAnswer.encode(answered.answer))
  return { type: "proven", body: Proven.encode(answer) }
}
