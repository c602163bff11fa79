/**
 * This node's own answer: what it is, its epoch, and what its keystore proves (SPEC §14).
 *
 * Proof: `test/contracts/MemberChallenge.ts`, `test/e2e/CapabilityGate.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { CapabilityAnswer } from "../../domain/capability/CapabilityAnswer.ts"
import * as Formats from "../../domain/capability/Formats.ts"
import type { WriterIdentity } from "../../domain/encryption/WriterIdentity.ts"
import type { Pin } from "../../domain/Ids.ts"
import { version } from "../../domain/Version.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { Capability } from "../../services/encryption/Capability.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"

/** What a node is that answers. */
interface Answering extends WriterIdentity {
  readonly member: CapabilityAnswer["member"]
  readonly newestEpoch: Opening["Service"]["newestEpoch"]
  /** `undefined` of a node that never has peers. */
  readonly pin: () => Pin | undefined
}

/** Of a member, and of a node that is none yet. */
export const answering = (
  keystore: Keystore["Service"],
  { incarnation, member, newestEpoch, nodeName, pin }: Answering
): Capability["Service"] => ({
  answer: ({ asksPin, keys, requestId, ...question }) =>
    Effect.map(keystore.prove({ ...question, nodeName, incarnation }, keys), (proofs) => {
      const raft = keys.find(({ purpose }) => purpose === "raft")
      const { epoch, takenBy } = raft ? newestEpoch(raft.id) : noEpoch
      const shown = asksPin === true ? pin() : undefined
      return {
        ...{ requestId, nodeName, incarnation, member, epoch, proofs },
        encryption: keystore.encryption,
        epochTakenBy: takenBy,
        softwareVersion: version,
        formats: Formats.own,
        ...(shown === undefined ? {} : { pin: shown })
      }
    })
})

const noEpoch = { epoch: 0, takenBy: undefined }

/** Of a fresh directory that waits to be let in: it has never sealed anything. */
export const ofNewcomer = Effect.gen(function* () {
  const keystore = yield* Keystore
  const pin = yield* ownPin
  return (node: WriterIdentity) =>
    answering(keystore, { ...node, pin, member: undefined, newestEpoch: () => noEpoch })
})

/** That of its newest key, which its row is to have. */
const ownPin = Effect.map(Effect.serviceOption(NodeIdentity), (found) => {
  const identity = Option.getOrUndefined(found)
  return () => identity?.sealing?.newestPin() ?? identity?.pin
})

const make = Effect.gen(function* () {
  const keystore = yield* Keystore
  const { clusterId, incarnation, memberId: id, newestEpoch, nodeName } = yield* Opening
  const member = { clusterId, id }
  return Capability.of(
    answering(keystore, { nodeName, incarnation, member, newestEpoch, pin: yield* ownPin })
  )
})

export const layer: Layer.Layer<Capability, never, Keystore | Opening> = Layer.effect(
  Capability,
  make
)
