/**
 * Waits until every member has applied the newest node key of every member (SPEC §18).
 *
 * Each removal of a KEK makes every member replace its node key, and a member keeps only one previous key. If
 * a node misses two replacements, it knows only keys that its peers have discarded, so it recognises no peer.
 * To prevent that, the leader waits here before it removes a KEK, while all members are running.
 *
 * If the wait reaches its limit, the removal is refused, and the error names the members.
 * Proof: `test/layers/encryption/NodeKeyWait.test.ts`, `test/e2e/NodeKeyChange.test.ts`.
 */
import * as Effect from "effect/Effect"
import { SlotNeeded } from "../../domain/capability/Errors.ts"
import * as Verdict from "../../domain/capability/Verdict.ts"
import type { Member } from "../../domain/members/Member.ts"
import type { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { MemberKeyStatus } from "../../services/encryption/MemberKeyStatus.ts"
import * as RunningClock from "../RunningClock.ts"

export const waitMillisMax = 15_000
const pollMillis = 100

/** The leader's applied state. */
export interface State {
  readonly members: ReadonlyArray<Member>
  readonly appliedIndex: number
  readonly rewrappedIndex: number
}

/** Waits for the end of the previous key change. Fails at once if a member does not answer a challenge. */
export const untilApplied = Effect.fnUntraced(function* (
  { pinOf }: Pick<CapabilityGate["Service"], "pinOf">,
  state: () => State
): Effect.fn.Return<void, SlotNeeded> {
  const statusOf = yield* MemberKeyStatus
  const deadline = (yield* RunningClock.nowMillis) + waitMillisMax
  const check = Effect.fnUntraced(function* (member: Member, appliedIndex: number) {
    const { nodeName } = member
    // Read the status first: a member that is past the rewrap has already generated its new key.
    const status = statusOf && (yield* statusOf(member.id))
    const isPast =
      statusOf === undefined ||
      (status?.kek?.isPast === true && status.appliedIndex >= appliedIndex)
    return yield* Effect.match(pinOf({ ...member, memberId: member.id }), {
      onFailure: ({ reason }) => ({ nodeName, reason, isDone: false }),
      onSuccess: (pin) => ({ nodeName, reason: undefined, isDone: isPast && pin === member.pin })
    })
  })
  const untilAllReach = Effect.fnUntraced(function* (appliedIndex: number) {
    for (;;) {
      const results = yield* Effect.forEach(
        state().members,
        (member) => check(member, appliedIndex),
        {
          concurrency: "unbounded"
        }
      )
      const nodes = Verdict.refused(results)
      if (nodes.length > 0) return yield* new SlotNeeded({ nodes })
      const pending = results.filter(({ isDone }) => !isDone)
      if (pending.length === 0) return
      if ((yield* RunningClock.nowMillis) >= deadline) return yield* refusalFor(pending)
      yield* Effect.sleep(pollMillis)
    }
  })
  yield* untilAllReach(state().rewrappedIndex)
  // The leader's state now holds every new pin, and each member must reach that state.
  yield* untilAllReach(state().appliedIndex)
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
