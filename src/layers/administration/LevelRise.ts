/**
 * Raises the cluster to a level (SPEC §15): once every member has said that it can read what comes with it,
 * in the turn in which no member comes in.
 *
 * What must never happen: a level that a member cannot read. Proof:
 * `test/layers/administration/LevelRise.test.ts`, `test/e2e/Upgrade.test.ts`.
 */
import * as Effect from "effect/Effect"
import { AdministrationTurn, type Turn } from "../../services/administration/AdministrationTurn.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import * as LeadingTerm from "./LeadingTerm.ts"

/** Removals that may overtake one call. */
const staleTimesMax = 8

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const gate = yield* CapabilityGate
  const leading = yield* LeadingTerm.make
  const turns = yield* AdministrationTurn

  const risen = Effect.fnUntraced(function* (turn: Turn, wanted: number) {
    const before = applied.members.level
    const rise = Effect.gen(function* () {
      const term = yield* leading
      // Before the question: a rise that is applied meanwhile must not make this one go past what is wanted.
      const level = applied.members.level + 1
      const pins = yield* gate.pins(wanted)
      return yield* coordinator.raiseLevel({ level, pins }, { term, keep: turn.keep })
    })
    for (let stale = 0; stale < staleTimesMax && applied.members.level < wanted; ) {
      if ((yield* rise)._tag === "Stale") stale += 1
    }
    return { level: applied.members.level, wasAlreadyActive: before >= wanted }
  })
  return (wanted: number) =>
    Effect.andThen(
      leading,
      Effect.acquireUseRelease(
        turns.take("membership"),
        (turn) => risen(turn, wanted),
        ({ end }) => Effect.sync(end)
      )
    )
})
