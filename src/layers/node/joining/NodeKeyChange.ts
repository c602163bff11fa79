/**
 * Once the cluster encrypts values, this node replaces its private key with a new key that is encrypted on
 * disk. Encrypting the existing key would not be enough, because old copies of the disk could contain that
 * key in plaintext.
 *
 * A member announces its new key to its peers. The leader then asks that member for the key's fingerprint
 * (pin), in order to update the membership records (SPEC §9).
 *
 * Peers must recognise the node throughout the change. Afterwards, no plaintext key may remain on disk, and a
 * KEK that has been removed must not be able to decrypt the new key.
 * Proof: `test/security/StolenDirectory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { MemberId, Pin } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { Member } from "../../../domain/membership/members/Member.ts"
import type { Members } from "../../../domain/membership/members/Members.ts"
import { CapabilityGate } from "../../../services/encryption/CapabilityGate.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { Transport } from "../../../services/replication/Transport.ts"
import { type KeySealing, NodeIdentity } from "../../../services/storage/NodeIdentity.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"

/** How long to wait before retrying, if the node's key could not be encrypted. */
const retryMillis = 60_000
/** The shortest pause between two questions to the same member. */
const askPauseMillis = 1_000

export interface NodeKeyChange {
  /** Returns the key fingerprint (pin) that the member last reported, if it differs from the recorded pin. */
  readonly newestPinOf: (member: Member) => Pin | undefined
}

/** A member's pin, and the pin that its record held when the leader asked. */
interface Answer {
  readonly pin: Pin
  readonly recordedPin: Pin | undefined
}

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const { tickMillis } = yield* NodeConfig
  const sealing = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))?.sealing
  const isSealing = () =>
    applied.members.level >= Level.sealedNodeKeys && sidecar.state().storageEnvelopeIndex !== 0
  const { appliedBeyond } = yield* RaftEngine
  const runEachTick = (work: Effect.Effect<void>) =>
    Periodic.forever(
      "node key change",
      Effect.suspend(() =>
        isSealing()
          ? Effect.andThen(work, Effect.sleep(tickMillis))
          : appliedBeyond(applied.position.index, "membersOrSidecar")
      )
    )

  if (sealing !== undefined) yield* runEachTick(yield* makeSeal(sealing))
  const answers = new Map<MemberId, Answer>()
  yield* runEachTick(yield* makeAsk(answers, sealing))
  return {
    newestPinOf: ({ id, pin }) => {
      const answer = answers.get(id)
      return answer?.recordedPin === pin && answer?.pin !== pin ? answer?.pin : undefined
    }
  } satisfies NodeKeyChange
})

/** Builds the effect that encrypts this node's private key under the current KEKs. */
const makeSeal = Effect.fnUntraced(function* (sealing: KeySealing) {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const store = yield* StateStore
  const transport = yield* Transport
  const nowMillis = yield* MonotonicClock.now
  const { memberId: self } = yield* Boot
  let flushed: { readonly members: Members; readonly rewrappedIndex: number } | undefined
  let retryAtMillis = 0
  return Effect.gen(function* () {
    const { members } = applied
    const { clusterId, keys, rewrappedIndex } = sidecar.state()
    const pin = members.byId.get(self)?.pin
    if (pin !== undefined) sealing.knownBy(pin)
    if (rewrappedIndex !== flushed?.rewrappedIndex) retryAtMillis = 0
    if (members !== flushed?.members || rewrappedIndex !== flushed.rewrappedIndex) {
      // The key file must never be ahead of the durable state. After a crash, the node would take the older
      // slots for another change of the KEKs, and discard a key that its peers still expect.
      yield* store.flush
      flushed = { members, rewrappedIndex }
    }
    if (nowMillis() < retryAtMillis) return
    const before = sealing.newestPin()
    yield* sealing.seal(clusterId, keys[0]!.wrapped)
    if (sealing.newestPin() !== before) transport.announceKey?.()
  }).pipe(
    // The engine reports a failed write of the state, and stops the node.
    Effect.catchTag("StateWriteFailure", () => Effect.never),
    Effect.catch((failure) => {
      retryAtMillis = nowMillis() + retryMillis
      return Effect.logWarning(`could not seal this node's key: ${failure.message}`)
    })
  )
})

/**
 * Builds the effect with which the leader asks for the pin of each member that has announced a new key. The
 * announcement alone is not trusted, because a stolen key could send it from any address.
 */
const makeAsk = Effect.fnUntraced(function* (
  answers: Map<MemberId, Answer>,
  sealing: KeySealing | undefined
) {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  const transport = yield* Transport
  const scope = yield* Effect.scope
  const { memberId: self } = yield* Boot
  const pendingIds = new Set<MemberId>()
  const ask = (member: Member) =>
    gate.pinOf({ ...member, memberId: member.id }).pipe(
      Effect.map((pin) => answers.set(member.id, { pin, recordedPin: member.pin })),
      Effect.ignore,
      (question) => Periodic.once("node key change", question),
      Effect.andThen(Effect.sleep(askPauseMillis)),
      Effect.map(() => pendingIds.delete(member.id))
    )
  return Effect.gen(function* () {
    if (engine.status().role !== "Leader") return answers.clear()
    const connections = transport.connections()
    const mayHaveNewKey = ({ id, pin }: Member): boolean => {
      if (id === self) return sealing !== undefined && sealing.newestPin() !== pin
      const connection = connections.find(({ peer }) => peer === id)
      return connection?.isConnected === true && connection.announcedPin !== pin
    }
    for (const member of applied.members.byId.values()) {
      if (pendingIds.has(member.id) || !mayHaveNewKey(member)) continue
      pendingIds.add(member.id)
      yield* Effect.forkIn(ask(member), scope)
    }
  })
})
