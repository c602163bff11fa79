/**
 * The leader replaces an active DEK by itself before it has sealed too much, or is too old, and notes when
 * keys were created (SPEC §6, §18).
 *
 * It names the DEK, as an operator's rotation does: of two leaders, or an operator beside, one rotates. What
 * must never happen: a node that stops because a key could not be drawn. Proof:
 * `test/layers/encryption/KeyBudget.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Term } from "../../domain/Ids.ts"
import * as Level from "../../domain/level/Level.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import * as DekRotation from "./DekRotation.ts"

const lookMillis = 60_000

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const clock = yield* Clock.Clock
  const { keyAgeMaxMillis, keySealsMax } = yield* NodeConfig
  const { rotateDek } = yield* DekRotation.make
  const dateKeys = (term: Term) => {
    const keyIds = sidecar
      .state()
      .keys.map(({ id }) => id)
      .filter((id) => applied.keyDates?.has(id) !== true)
    return applied.members.level < Level.datedKeys || keyIds.length === 0
      ? Effect.void
      : coordinator.dateKeys({ keyIds, createdMillis: clock.currentTimeMillisUnsafe() }, { term })
  }
  let isWarned = false
  const look = Effect.gen(function* () {
    const intake = engine.intake()
    if (intake._tag === "Shut") return
    if (keyAgeMaxMillis > 0 && !isWarned && applied.members.level < Level.datedKeys) {
      isWarned = true
      yield* Effect.logWarning(
        `keys are not replaced by their age: the cluster is at level ${applied.members.level}, and keys have dates from level ${Level.datedKeys} on`
      )
    }
    yield* dateKeys(intake.term)
    for (const purpose of ["storage", "raft"] as const) {
      const replaces = sidecar.state().active[purpose]
      if (replaces === 0) continue
      const count = applied.seals?.[purpose] ?? 0
      const now = clock.currentTimeMillisUnsafe()
      const ageMillis = now - (applied.keyDates?.get(replaces) ?? now)
      const isOld = keyAgeMaxMillis > 0 && ageMillis >= keyAgeMaxMillis
      if (isOld || count >= keySealsMax) yield* rotateDek({ purpose, replaces })
    }
  })
  // The next look makes it good.
  const patient = Effect.catch(look, (cause) => Effect.logWarning("a key was not rotated", cause))
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(Effect.sleep(lookMillis), patient)))
})

export const layer = Layer.effectDiscard(make)
