/**
 * Raises the cluster's format level, after every member has confirmed that it can read that level (SPEC §15).
 *
 * The operation holds the `AdminLock` lock, so no member can join between that check and the
 * proposal.
 * Proof: `test/layers/membership/LevelUpgrade.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { AdminLock, type Turn } from "../../services/membership/AdminLock.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import * as LeadingTerm from "./LeadingTerm.ts"
import * as PartlyDone from "./PartlyDone.ts"

/** The operation gives up after this many collisions with a concurrent change. */
const staleTimesMax = 8

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const gate = yield* CapabilityGate
  const leadingTerm = yield* LeadingTerm.make
  const turns = yield* AdminLock

  const raiseTo = Effect.fnUntraced(function* (turn: Turn, targetLevel: number) {
    const raiseOnce = Effect.gen(function* () {
      const term = yield* leadingTerm
      // Each log entry raises the level by one. Compute `level` before calling `gate.pins`, which waits for
      // the members. During that wait, another caller might raise the cluster to `targetLevel`. A `level`
      // computed afterwards would then exceed `targetLevel`.
      const level = applied.members.level + 1
      const pins = yield* Effect.catchTag(
        gate.pins(targetLevel),
        "CapabilityCheckFailed",
        ({ nodes }) =>
          Effect.fail(new CapabilityCheckFailed({ nodes, level: applied.members.level }))
      )
      return yield* coordinator.raiseLevel({ level, pins }, { term, keep: turn.keep })
    })
    for (let staleCount = 0; staleCount < staleTimesMax && applied.members.level < targetLevel; ) {
      if ((yield* raiseOnce)._tag === "Stale") staleCount += 1
    }
    if (applied.members.level < targetLevel) return yield* new MembershipChangeInProgress()
  })

  /** If a member fails the check, the operation releases the lock, and tries again on the schedule. */
  return Effect.fnUntraced(function* (
    targetLevel: number,
    schedule: Schedule.Schedule<unknown> = Schedule.recurs(0)
  ) {
    /** The level in the first turn. A later attempt must not report that nothing was done. */
    let initialLevel: number | undefined
    const attempt = Effect.andThen(
      leadingTerm,
      Effect.acquireUseRelease(
        turns.take("membership"),
        (turn) => {
          initialLevel ??= applied.members.level
          return raiseTo(turn, targetLevel)
        },
        ({ end }) => Effect.sync(end)
      )
    )
    yield* Effect.retry(attempt, {
      while: ({ _tag }) => _tag === "CapabilityCheckFailed",
      schedule
    }).pipe(
      Effect.catch((failure) =>
        applied.members.level === (initialLevel ?? applied.members.level) ||
        failure._tag === "CapabilityCheckFailed"
          ? Effect.fail(failure)
          : PartlyDone.after<never, Effect.Error<typeof attempt>>(
              `the level rose to ${applied.members.level}`,
              Effect.fail(failure)
            )
      )
    )
    return { level: applied.members.level, wasAlreadyActive: initialLevel! >= targetLevel }
  })
})
