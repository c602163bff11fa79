/**
 * Seals the key of this node once the cluster seals its values, and finds out which members have a new key,
 * so that their rows can have its pin (SPEC §9).
 *
 * A sealed key is a new one: the old one may lie in a copy of the disk. What must never happen: a node that
 * its peers do not know any more; a key that stays readable, or open to a KEK that was removed.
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

/** A key that could not be sealed waits this long for the next attempt. */
const failedMillis = 60_000
/** After a change of the keys, or of who leads, members are asked in each second. */
const eagerMillis = 30_000
const askedEagerlyMillis = 1_000
/** A member that was down may have sealed its key since. */
const askedMillis = 60_000
/** A pause ends this soon after a change of the keys, or of who leads. */
const lookMillis = 1_000

export interface NodeKeyChange {
  /** Of the key that the member has now, if it was asked and its row has another pin. */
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
  const sealed = Effect.suspend(() => (isSealing() ? Effect.andThen(seal, pause) : pause)).pipe(
    Effect.catch((failure) =>
      Effect.as(
        Effect.logWarning(`the key of this node is not sealed: ${failure.message}`),
        failedMillis
      )
    )
  )
  yield* Effect.forkScoped(Effect.forever(change.sleepAfter(sealed)))

  const newest = new Map<MemberId, Pin>()
  const ask = yield* makeAsk(newest, change)
  const asked = Effect.suspend(() => (isSealing() ? ask : Effect.succeed(askedEagerlyMillis)))
  yield* Effect.forkScoped(Effect.forever(change.sleepAfter(asked)))
  return {
    newestPinOf: ({ id, pin }) => {
      const found = newest.get(id)
      return found === pin ? undefined : found
    }
  } satisfies NodeKeyChange
})

interface Change {
  /** Differs after a change of the KEKs, of the level, or of who leads. */
  readonly current: () => string
  /** Sleeps for as many milliseconds as `work` returns, or until there is a change. */
  readonly sleepAfter: <E, R>(work: Effect.Effect<number, E, R>) => Effect.Effect<void, E, R>
}

const makeChange = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const sidecar = yield* Sidecar
  const current = () => {
    const { role, term } = engine.status()
    return `${role} ${term} ${applied.members.level} ${sidecar.state().rewrappedIndex}`
  }
  const sleep = (millis: number, before: string): Effect.Effect<void> =>
    Effect.andThen(
      Effect.sleep(Math.min(millis, lookMillis)),
      Effect.suspend(() =>
        millis <= lookMillis || current() !== before
          ? Effect.void
          : sleep(millis - lookMillis, before)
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

/** The key of this node, under the KEKs that there are now. */
const makeSeal = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const { memberId: self } = yield* Opening
  const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
  return Effect.suspend(() => {
    const sealing = identity?.sealing
    const { clusterId, keys } = sidecar.state()
    const [beside] = keys
    if (sealing === undefined || beside === undefined) return Effect.void
    const pin = applied.members.byId.get(self)?.pin
    if (pin !== undefined) sealing.knownBy(pin)
    return sealing.seal(clusterId, beside.wrapped)
  })
})

/** Asks each member for its pin, if this node leads. Returns the pause until the next time. */
const makeAsk = Effect.fnUntraced(function* (
  newest: Map<MemberId, Pin>,
  { current }: Pick<Change, "current">
) {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const gate = yield* CapabilityGate
  let seen = ""
  let eagerLeftMillis = 0
  return Effect.suspend(() => {
    if (engine.status().role !== "Leader") {
      newest.clear()
      return Effect.succeed(askedEagerlyMillis)
    }
    const now = current()
    if (now !== seen) eagerLeftMillis = eagerMillis
    seen = now
    const asked = Effect.forEach(
      [...applied.members.byId.values()],
      (member) =>
        Effect.match(gate.pinOf({ ...member, memberId: member.id }), {
          onFailure: () => {},
          onSuccess: (pin) => void newest.set(member.id, pin)
        }),
      { concurrency: "unbounded", discard: true }
    )
    return Effect.map(asked, () => {
      eagerLeftMillis -= askedEagerlyMillis
      return eagerLeftMillis > 0 ? askedEagerlyMillis : askedMillis
    })
  })
})
