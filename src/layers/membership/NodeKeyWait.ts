/**
 * Waits until every member has applied the newest node key of every member (SPEC §18).
 *
 * Each removal of a KEK makes every member replace its node key, and a member keeps only one previous key. If
 * a node misses two replacements, it knows only keys that its peers have discarded, so it recognises no peer.
 * To prevent that, the leader waits here before it removes a KEK, while all members are running.
 *
 * If the wait reaches its limit, the removal is refused, and the error names the members.
 *
 * A request that causes a change also waits for its end, and names the members that have not reached it.
 * Proof: `test/layers/membership/NodeKeyWait.test.ts`, `test/e2e/NodeKeyChange.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { SlotNeeded } from "../../domain/encryption/capability/Errors.ts"
import type { CapabilityReason } from "../../domain/encryption/capability/Reason.ts"
import * as Verdict from "../../domain/encryption/capability/Verdict.ts"
import type { NodeName } from "../../domain/Ids.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import type { Member } from "../../domain/membership/members/Member.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { MemberKeyStatus } from "../../services/encryption/MemberKeyStatus.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

export const waitMillisMax = 15_000
const pollMillis = 100

/** The leader's applied state. */
export interface State {
  readonly members: ReadonlyArray<Member>
  readonly appliedIndex: number
}

/** A member that has not completed the change. `reason` is set if it does not answer a challenge. */
export interface Pending {
  readonly nodeName: NodeName
  readonly reason: CapabilityReason | undefined
}

/** The waits of one node. Each returns at once if the members have no sealed keys to exchange. */
export interface NodeKeyWait {
  /** Waits for the end of the previous key change. Fails if a member does not reach it. */
  readonly requireEnded: Effect.Effect<void, SlotNeeded>
  /** Waits for the end of the key change, and adds the members that have not reached it to the result. */
  readonly after: <A extends object, E>(
    change: Effect.Effect<A, E>
  ) => Effect.Effect<A & { readonly waitsFor?: ReadonlyArray<NodeName> }, E>
}

/** Builds the waits. They see the members' progress only if the caller provides `MemberKeyStatus`. */
export const make: Effect.Effect<NodeKeyWait, never, AppliedState | CapabilityGate | Sidecar> =
  Effect.gen(function* () {
    const applied = yield* AppliedState
    const gate = yield* CapabilityGate
    const sidecar = yield* Sidecar
    const sealing = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))?.sealing
    const wait = Effect.suspend(() => {
      const { byId, level } = applied.members
      const isSealing = level >= Level.sealedNodeKeys && sidecar.state().storageEnvelopeIndex !== 0
      if (sealing === undefined || !isSealing || byId.size <= 1) return Effect.succeed([])
      return untilApplied(gate, () => ({
        members: [...applied.members.byId.values()],
        appliedIndex: applied.position.index
      }))
    })
    return {
      requireEnded: Effect.flatMap(wait, (pending) => {
        const nodes = Verdict.refused(pending)
        if (nodes.length > 0) return Effect.fail(new SlotNeeded({ nodes }))
        return pending.length > 0 ? Effect.fail(refusalFor(pending)) : Effect.void
      }),
      after: (change) =>
        Effect.zipWith(change, wait, (result, pending) =>
          pending.length === 0
            ? result
            : { ...result, waitsFor: pending.map(({ nodeName }) => nodeName) }
        )
    }
  })

/**
 * Waits until every member that answers has applied every new pin, for at most `waitMillisMax`. Returns the
 * members that have not, including those that do not answer.
 */
export const untilApplied = Effect.fnUntraced(function* (
  { pinOf }: Pick<CapabilityGate["Service"], "pinOf">,
  state: () => State
): Effect.fn.Return<ReadonlyArray<Pending>> {
  const statusOf = yield* MemberKeyStatus
  const deadline = (yield* RunningClock.nowMillis) + waitMillisMax
  const pendingOf = Effect.fnUntraced(function* (member: Member, appliedIndex: number) {
    const { nodeName } = member
    // Read the status first: a member that is past the rewrap has already generated its new key.
    const status = statusOf && (yield* statusOf(member.id))
    const isPast =
      statusOf === undefined ||
      (status?.kek?.isPast === true &&
        status.appliedIndex >= appliedIndex &&
        status.isKeyChangePending !== true)
    return yield* Effect.match(pinOf({ ...member, memberId: member.id }), {
      onFailure: ({ reason }): ReadonlyArray<Pending> => [{ nodeName, reason }],
      onSuccess: (pin) => (isPast && pin === member.pin ? [] : [{ nodeName, reason: undefined }])
    })
  })
  const pinsOf = ({ members }: State) => members.map(({ pin }) => pin).join()
  let target = state()
  for (;;) {
    const results = yield* Effect.forEach(
      target.members,
      (member) => pendingOf(member, target.appliedIndex),
      { concurrency: "unbounded" }
    )
    const pending = results.flat()
    const isLate = (yield* RunningClock.nowMillis) >= deadline
    // Each member must reach the state that holds the newest pins.
    const isOutdated = pinsOf(state()) !== pinsOf(target)
    if (isOutdated) target = state()
    if (!isOutdated && pending.every(({ reason }) => reason !== undefined)) return pending
    if (isLate && pending.length > 0) return pending
    if (isLate) return target.members.map(({ nodeName }) => ({ nodeName, reason: undefined }))
    yield* Effect.sleep(pollMillis)
  }
})

/** Refuses a removal because these members have not completed the previous key change. */
export const refusalFor = (members: ReadonlyArray<Pick<Member, "nodeName">>): SlotNeeded =>
  new SlotNeeded({
    nodes: members.map(({ nodeName }) => ({
      nodeName,
      reason: { _tag: "Unreachable", detail: "silent" }
    })),
    isKeyChangePending: true
  })
