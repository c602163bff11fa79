/**
 * Rotates a data key on the leader. `domain/encryption/Rotation` decides whether to rotate. This module
 * generates the new key and proposes it. The decision and the proposal must happen in the same Raft term
 * (SPEC §18).
 *
 * A rotation skips the `CapabilityGate` check, because a member that holds data keys always has a KEK to
 * unwrap them (SPEC §17).
 *
 * One request must never cause two rotations. The proposed command therefore includes the id of the old key,
 * and has no effect if that key is no longer active. If the outcome is unknown, the error includes the same
 * id, so that the caller can retry safely.
 * Proof: `test/layers/encryption/keys/DekRotation.test.ts`,
 * `test/layers/encryption/keys/DekRotationCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Command from "../../../domain/encryption/Command.ts"
import {
  EncryptionNotBootstrapped,
  RotationOutcomeUnknown
} from "../../../domain/encryption/Errors.ts"
import * as Rotation from "../../../domain/encryption/Rotation.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import type { KeyId, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import type {
  DekRotated,
  EncryptionAdmin,
  RotateFailure
} from "../../../services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"

/**
 * The maximum number of retries. A rotation is retried if the proposed key's id is already in use, or if the
 * KEKs have changed. Each retry generates a new key.
 */
const retriesMax = 8
const retryableOutcomes: ReadonlySet<string> = new Set(["KeyIdTaken", "WrappingChanged"])

type Methods = Pick<EncryptionAdmin["Service"], "rotateDek" | "activeDek">

export const make = Effect.gen(function* () {
  const sidecar = yield* Sidecar
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const leading = yield* LeadingTerm.make
  const propose = yield* makePropose

  const rotateDek: Methods["rotateDek"] = Effect.fnUntraced(function* ({ purpose, ...options }) {
    const term = yield* leading
    const state = sidecar.state()
    const request = { purpose, replaces: options.replaces ?? state.active[purpose] }
    const facts = { sidecar: state, isBarrierClosed: barrier.state().isClosed }
    const decision = Rotation.decide(facts, request)
    if (decision._tag === "Refused") return yield* Effect.fail(decision.refusal)
    if (decision._tag === "AlreadyRotated") return answerOf(request, decision, true)
    return yield* propose(request, term)
  })
  const activeDek: Methods["activeDek"] = (purpose) =>
    Effect.flatMap(engine.readIndex, () => {
      const keyId = sidecar.state().active[purpose]
      return keyId === 0
        ? Effect.fail(new EncryptionNotBootstrapped({}))
        : Effect.succeed<KeyId>(keyId)
    })
  return { rotateDek, activeDek } satisfies Methods
})

/** Generates a data key, proposes the rotation, and returns the outcome once the entry is applied. */
const makePropose = Effect.gen(function* () {
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const drawKey = yield* makeDrawn
  const proposeOnce = Effect.fnUntraced(function* (request: Rotation.RotationRequest, term: Term) {
    const { body, keyId } = yield* drawKey(request)
    const outcome = yield* coordinator.administer(body, { term })
    return { keyId, outcome }
  })
  return (
    request: Rotation.RotationRequest,
    term: Term
  ): Effect.Effect<DekRotated, RotateFailure> =>
    proposeOnce(request, term).pipe(
      Effect.repeat({
        while: ({ outcome }) => retryableOutcomes.has(outcome._tag),
        times: retriesMax
      }),
      Effect.catchTags({
        // The outcome is unknown: the entry may be on a member's disk, and the next leader could commit it.
        NodeStopped: ({ message }) => failAsUnknown(request, message),
        ProposalTimedOut: ({ timeoutMillis }) =>
          failAsUnknown(request, `no answer within ${timeoutMillis} ms`)
      }),
      Effect.flatMap(({ keyId, outcome }) => {
        const state = sidecar.state()
        if (outcome._tag === "Applied") {
          const index = SidecarState.keyOf(state, keyId)?.createdIndex
          invariant(index !== undefined, "the new data key is in the encryption state")
          return Effect.succeed(answerOf(request, { keyId, index }, false))
        }
        // The entry had no effect, because the encryption state changed before the entry was applied. Decide
        // again from the new state.
        const decision = Rotation.decide({ sidecar: state, isBarrierClosed: false }, request)
        if (decision._tag === "Refused") return Effect.fail(decision.refusal)
        invariant(
          decision._tag === "AlreadyRotated",
          `a valid key rotation takes effect (outcome: ${outcome._tag})`
        )
        return Effect.succeed(answerOf(request, decision, true))
      })
    )
})

const failAsUnknown = (request: Rotation.RotationRequest, cause: string) =>
  Effect.fail(new RotationOutcomeUnknown({ ...request, cause }))

const answerOf = (
  { replaces: replacedKeyId }: Rotation.RotationRequest,
  { index, keyId }: Rotation.Rotated,
  wasAlreadyRotated: boolean
): DekRotated => ({ keyId, index, replacedKeyId, wasAlreadyRotated })

/** Generates a new data key, and the command that makes it active. */
export const makeDrawn = Effect.gen(function* () {
  const sidecar = yield* Sidecar
  const keystore = yield* Keystore
  return ({ purpose, replaces }: Rotation.RotationRequest) => {
    const { clusterId, keys, rewrappedIndex } = sidecar.state()
    const takenIds = new Set<KeyId>(keys.map(({ id }) => id))
    const replacedKey = keys.find(({ id }) => id === replaces)
    const beside = replacedKey === undefined ? {} : { beside: replacedKey.wrapped }
    const since = rewrappedIndex === 0 ? {} : { since: rewrappedIndex }
    return Effect.map(
      keystore.draw({ purpose, clusterId, taken: takenIds, ...beside }),
      (newKey) => ({
        keyId: newKey.keyId,
        body: Command.encode({ _tag: "Rotate", ...since, purpose, replaces, ...newKey })
      })
    )
  }
})
