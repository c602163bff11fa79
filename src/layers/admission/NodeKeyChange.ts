/**
 * Once the cluster encrypts values, this node replaces its private key with a new key that is encrypted on
 * disk. Encrypting the existing key would not be enough, because old copies of the disk could contain that
 * key in plaintext.
 *
 * The leader asks each member for the fingerprint (pin) of that member's new key, in order to update the
 * membership records (SPEC §9).
 *
 * Peers must recognise the node throughout the change. Afterwards, no plaintext key may remain on disk, and a
 * KEK that has been removed must not be able to decrypt the new key.
 * Proof: `test/security/StolenDirectory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { MemberId, Pin } from "../../domain/Ids.ts"
import * as Level from "../../domain/level/Level.ts"
import type { Member } from "../../domain/members/Member.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"

/** How long to wait before retrying, if the node's key could not be encrypted. */
const retryMillis = 60_000
/**
 * Members may get new private keys soon after a change of the KEKs, the cluster level or the leader. The
 * leader therefore polls them every `eagerPollMillis`, until `eagerMillis` has passed since the change.
 */
const eagerMillis = 30_000
const eagerPollMillis = 1_000
/**
 * The polling interval once `eagerMillis` has passed. Polling never stops, because a member that was offline
 * gets its new key only after it returns.
 */
const pollMillis = 60_000
/** How often a sleeping loop checks whether the KEKs, the level or the leader have changed. */
const checkMillis = 1_000

export interface NodeKeyChange {
  /** Returns the key fingerprint (pin) that the member last reported, if it differs from the recorded pin. */
  readonly newestPinOf: (member: Member) => Pin | undefined
}

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const { tickMillis } = yield* NodeConfig
  const change = yield* makeChange
  const pause = Effect.succeed(tickMillis)
  const isSealing = () =>
    applied.members.level >= Level.sealedKeys && sidecar.state().storageEnvelopeIndex !== 0

  const seal = yield* makeSeal
  const sealIfNeeded = Effect.suspend(() =>
    isSealing() ? Effect.andThen(seal, pause) : pause
  ).pipe(
    Effect.catch((failure) =>
      Effect.as(
        Effect.logWarning(`could not seal this node's key: ${failure.message}`),
        retryMillis
      )
    )
  )
  yield* Effect.forkScoped(Effect.forever(change.sleepAfter(sealIfNeeded)))

  const newest = new Map<MemberId, Pin>()
  const ask = yield* makeAsk(newest, change)
  const askIfNeeded = Effect.suspend(() => (isSealing() ? ask : Effect.succeed(eagerPollMillis)))
  yield* Effect.forkScoped(Effect.forever(change.sleepAfter(askIfNeeded)))
  return {
    newestPinOf: ({ id, pin }) => {
      const newestPin = newest.get(id)
      return newestPin === pin ? undefined : newestPin
    }
  } satisfies NodeKeyChange
})

interface Change {
  /** Returns a value that is different after each change of the KEKs, level, leader, members or pins. */
  readonly current: () => string
  /**
   * Runs `work`, which returns a number of milliseconds, and then sleeps for that long. Wakes early if
   * `current` returns a new value.
   */
  readonly sleepAfter: <E, R>(work: Effect.Effect<number, E, R>) => Effect.Effect<void, E, R>
}

const makeChange = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const sidecar = yield* Sidecar
  const gate = yield* CapabilityGate
  const current = () => {
    const { role, term } = engine.status()
    const { level, nextMemberId } = applied.members
    return `${role} ${term} ${level} ${nextMemberId} ${sidecar.state().rewrappedIndex} ${gate.newPinCount?.()}`
  }
  const sleep = (millis: number, before: string): Effect.Effect<void> =>
    Effect.andThen(
      Effect.sleep(Math.min(millis, checkMillis)),
      Effect.suspend(() =>
        millis <= checkMillis || current() !== before
          ? Effect.void
          : sleep(millis - checkMillis, before)
      )
    )
  return {
    current,
    sleepAfter: (work) =>
      Effect.suspend(() => {
        const before = current()
        return Effect.flatMap(work, (millis) => sleep(millis, before))
      })
  } satisfies Change as Change
})

/** Builds the effect that encrypts this node's private key under the current KEKs. */
const makeSeal = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const { memberId: self } = yield* Opening
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  return Effect.suspend(() => {
    const sealing = identity?.sealing
    const { clusterId, keys } = sidecar.state()
    const [firstKey] = keys
    if (sealing === undefined || firstKey === undefined) return Effect.void
    const pin = applied.members.byId.get(self)?.pin
    if (pin !== undefined) sealing.knownBy(pin)
    return sealing.seal(clusterId, firstKey.wrapped)
  })
})

/**
 * Builds the effect with which the leader asks each member for its key fingerprint (pin). The effect returns
 * how many milliseconds to wait before it runs again.
 */
const makeAsk = Effect.fnUntraced(function* (
  newest: Map<MemberId, Pin>,
  { current }: Pick<Change, "current">
) {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  let lastState = ""
  let eagerRemainingMillis = 0
  return Effect.suspend(() => {
    if (engine.status().role !== "Leader") {
      newest.clear()
      return Effect.succeed(eagerPollMillis)
    }
    const state = current()
    if (state !== lastState) eagerRemainingMillis = eagerMillis
    lastState = state
    const askAll = Effect.forEach(
      [...applied.members.byId.values()],
      (member) =>
        Effect.match(gate.pinOf({ ...member, memberId: member.id }), {
          // A member that is away may announce a new key as soon as it returns.
          onFailure: () => {
            newest.delete(member.id)
            eagerRemainingMillis = eagerMillis
          },
          onSuccess: (pin) => void newest.set(member.id, pin)
        }),
      { concurrency: "unbounded", discard: true }
    )
    return Effect.map(askAll, () => {
      eagerRemainingMillis -= eagerPollMillis
      return eagerRemainingMillis > 0 ? eagerPollMillis : pollMillis
    })
  })
})
