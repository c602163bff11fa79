/**
 * Answers a capability challenge, which asks whether this node can take part in encryption. The answer holds
 * the node's identity and its local epoch (a restart counter). The answer also proves that the node can
 * unwrap the data keys (SPEC §14).
 *
 * Proof: `test/contracts/MemberChallenge.ts`, `test/e2e/CapabilityGate.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { CapabilityAnswer } from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import type { Challenge } from "../../../domain/encryption/capability/Challenge.ts"
import * as Formats from "../../../domain/encryption/capability/Formats.ts"
import type { Subject } from "../../../domain/encryption/capability/Proof.ts"
import * as SourceProbe from "../../../domain/encryption/capability/SourceProbe.ts"
import type { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import type { Pin } from "../../../domain/Ids.ts"
import { version } from "../../../domain/Version.ts"
import { Capability } from "../../../services/encryption/Capability.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { DataDirectory } from "../../../services/storage/DataDirectory.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/** The node that answers. */
interface Responder extends WriterIdentity {
  readonly member: CapabilityAnswer["member"]
  readonly newestEpoch: Boot["Service"]["newestEpoch"]
  /** Returns the hash of the node's public key, or `undefined` for a node that never has peers. */
  readonly pin: () => Pin | undefined
  /** Fails if no encryption may begin, because the data directory holds the KEK. */
  readonly checkDirectory?: Effect.Effect<void, KekUnavailable>
}

/** Builds the service for a member, or for a node that is waiting to join. */
export const answering = (
  keystore: Keystore["Service"],
  { checkDirectory = Effect.void, incarnation, member, newestEpoch, nodeName, pin }: Responder
): Capability["Service"] => ({
  answer: ({ asksPin, keys, requestId, ...question }) =>
    Effect.map(
      prove(keystore, { ...question, nodeName, incarnation }, keys, checkDirectory),
      ({ encryption, proofs }) => {
        const raft = keys.find(({ purpose }) => purpose === "raft")
        const { epoch, takenBy } = raft ? newestEpoch(raft.id) : noEpoch
        const reportedPin = asksPin === true ? pin() : undefined
        return {
          requestId,
          nodeName,
          incarnation,
          member,
          epoch,
          proofs,
          encryption,
          epochTakenBy: takenBy,
          softwareVersion: version,
          formats: Formats.own,
          ...(reportedPin === undefined ? {} : { pin: reportedPin })
        }
      }
    )
})

type Evidence = Pick<CapabilityAnswer, "encryption" | "proofs">

/** Proves the keys of a challenge. If the source or the directory fails a probe, it reports `withoutKek`. */
const prove = (
  keystore: Keystore["Service"],
  subject: Subject,
  keys: Challenge["keys"],
  checkDirectory: Effect.Effect<void, KekUnavailable>
): Effect.Effect<Evidence> => {
  const evidenceOf = (proofs: Evidence["proofs"]): Evidence => ({
    encryption: keystore.encryption,
    proofs
  })
  if (!keystore.hasKek || keystore.proveFromSource === undefined || !SourceProbe.isProbe(keys)) {
    return Effect.map(keystore.prove(subject, keys), evidenceOf)
  }
  return RunningClock.timeoutOrElse(keystore.proveFromSource(subject, keys), {
    duration: SourceProbe.sourceMillisMax,
    orElse: () => Effect.fail({ message: `no answer within ${SourceProbe.sourceMillisMax} ms` })
  }).pipe(
    Effect.flatMap((proofs) =>
      checkDirectory.pipe(
        Effect.as(evidenceOf(proofs)),
        Effect.catch(({ message }) =>
          Effect.as(Effect.logWarning(message), { encryption: "withoutKek", proofs } as const)
        )
      )
    ),
    // The exception of a program's own provider could hold a secret, so it is not logged.
    Effect.catchDefect(() => Effect.fail({ message: "its provider threw an exception" })),
    Effect.tapError(({ message }) =>
      Effect.logWarning(`could not read the KEK source: ${message}`)
    ),
    Effect.orElseSucceed((): Evidence => ({ encryption: "withoutKek", proofs: [] }))
  )
}

const noEpoch = { epoch: 0, takenBy: undefined }

/** Builds the service for a new node that is waiting to join. Such a node has never sealed anything. */
export const ofNewcomer = Effect.gen(function* () {
  const keystore = yield* Keystore
  const pin = yield* ownPin
  return (node: WriterIdentity) =>
    answering(keystore, { ...node, pin, member: undefined, newestEpoch: () => noEpoch })
})

/**
 * Returns the pin (public key hash) that this node sends to the leader. A node that is replacing its key pair
 * sends the pin of the new pair, because the member list must switch to that pin.
 */
const ownPin = Effect.map(Effect.serviceOption(NodeIdentity), (service) => {
  const identity = Option.getOrUndefined(service)
  return () => identity?.sealing?.newestPin() ?? identity?.pin
})

const make = Effect.gen(function* () {
  const keystore = yield* Keystore
  const { clusterId, incarnation, memberId: id, newestEpoch, nodeName } = yield* Boot
  const member = { clusterId, id }
  const sidecar = Option.getOrUndefined(yield* Effect.serviceOption(Sidecar))
  const directory = Option.getOrUndefined(yield* Effect.serviceOption(DataDirectory))
  // A store that has data keys must still be able to replace its KEK.
  const checkDirectory = Effect.suspend(() =>
    directory === undefined || sidecar?.state().keys.length !== 0
      ? Effect.void
      : (keystore.checkDirectory?.(directory.path) ?? Effect.void)
  )
  const pin = yield* ownPin
  return Capability.of(
    answering(keystore, { nodeName, incarnation, member, newestEpoch, pin, checkDirectory })
  )
})

export const layer: Layer.Layer<Capability, never, Keystore | Boot> = Layer.effect(Capability, make)
